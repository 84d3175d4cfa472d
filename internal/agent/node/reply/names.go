package reply

import (
	"fmt"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// SameName returns the fault of a name that several members have, or nil. Only a new node's name is checked, so a member
// can restart with that of another. A node that waits to join does not count.
func SameName(state cluster.State, name string) *api.Fault {
	var bearers []string
	for _, m := range state.Members {
		if m.Name == name && m.Waiting == "" {
			bearers = append(bearers, m.ID+" at "+m.Address)
		}
	}
	if len(bearers) < 2 {
		return nil
	}
	f := Fault(fault.SameName, fmt.Sprintf("%d members are named %s (%s), and share its drain and preference", len(bearers), name, strings.Join(bearers, ", ")))
	return &f
}

// Ambiguous returns the refusal of a request for a name that several members have, or nil.
func Ambiguous(state cluster.State, name string) error {
	if f := SameName(state, name); f != nil {
		return api.NewProblem(api.Refused, "nothing was changed: "+f.String())
	}
	return nil
}
