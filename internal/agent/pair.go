package agent

import (
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// vipNames returns cluster.PairConfig.VIPs. It reads a table only when its VIPs have changed.
func vipNames(state func() fsm.State) func() []string {
	var last ipvs.Table
	var names []string
	return func() []string {
		table := state().Table()
		if !table.SameVIPs(last) {
			names = nil
			for _, v := range table.OwnedVIPs() {
				names = append(names, v.Prefix.Addr().String())
			}
		}
		last = table
		return names
	}
}
