package session

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Multicasting removes the daemons on lo, which an agent runs to sync over the cluster port.
func Multicasting(daemons []ipvs.Daemon) []ipvs.Daemon {
	return slices.DeleteFunc(daemons, func(d ipvs.Daemon) bool { return d.Interface == "lo" })
}
