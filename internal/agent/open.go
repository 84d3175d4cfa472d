package agent

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/doubts"
)

// abstention returns cluster.Config.Abstains for the settings in effect. No cluster is open by omission.
func abstention(c configs.Cluster) string {
	if !c.LacksSecretKey() {
		return ""
	}
	return "cluster.secret_file is missing; " + doubts.ChooseSecret
}

// checkFounding returns an error if the node could only form a cluster by itself, and must not. Any other new node
// without cluster.secret_file may be meant for a running cluster, so it starts, and waits for that.
func checkFounding(cfg configs.Config) error {
	c := cfg.Cluster
	own := []string{c.Address.String(), netip.AddrPortFrom(c.Address, uint16(c.Port)).String()}
	namesOthers := slices.ContainsFunc(c.Join, func(peer string) bool { return !slices.Contains(own, peer) })
	if !c.LacksSecretKey() || c.Expect != 1 || namesOthers || !cluster.IsNew(cfg.DataDir) {
		return nil
	}
	return errors.New("cluster.secret_file: is missing, and a new cluster needs it; " + doubts.ChooseSecret)
}
