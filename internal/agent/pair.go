package agent

import (
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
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

// vipsOfSlots returns cluster.PairConfig.VIPsOf. It reads a table only when its VIPs or their slots have changed.
func vipsOfSlots(state func() fsm.State) func(slot.ID) []netip.Addr {
	var last fsm.State
	var vips map[slot.ID][]netip.Addr
	return func(id slot.ID) []netip.Addr {
		s := state()
		if !s.Table().SameVIPs(last.Table()) || s.Slots() != last.Slots() {
			vips = map[slot.ID][]netip.Addr{}
			for _, v := range s.Table().OwnedVIPs() {
				home := s.Slots().Of(v.Prefix.Addr())
				vips[home] = append(vips[home], v.Prefix.Addr())
			}
		}

		last = s
		return vips[id]
	}
}
