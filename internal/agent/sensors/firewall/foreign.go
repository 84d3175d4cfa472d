package firewall

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// OnVIP returns a function that reports whether a foreign service gets packets for a VIP. A VIP that waits for another
// program does not count, because that program still needs its services.
func (w *Watcher) OnVIP() func(ipvs.ServiceKey) bool {
	table, vips, marked := w.cfg.Table(), w.startedVIPs(), w.vipMarks.Load()
	return func(k ipvs.ServiceKey) bool {
		adopted := table.Service(k) != nil // since the kernel was read
		return !adopted && (vips[k.Addr] || marked != nil && (*marked)[k])
	}
}

func (w *Watcher) startedVIPs() map[netip.Addr]bool {
	vips := map[netip.Addr]bool{}
	for _, v := range w.cfg.VIPs() {
		vips[v.Addr()] = true
	}
	for _, g := range w.cfg.Table().Anycast() {
		for _, a := range g.VIPs {
			vips[a] = true
		}
	}
	return vips
}

// lookAtMarks finds the marks that the rules give the packets for a VIP, if a foreign service has a mark.
func (w *Watcher) lookAtMarks() {
	found := map[ipvs.ServiceKey]bool{}
	defer w.vipMarks.Store(&found)

	if !slices.ContainsFunc(w.cfg.Foreign(), func(k ipvs.ServiceKey) bool { return k.FWMark != 0 }) {
		return
	}
	h, err := w.read()
	if err != nil { // the service stays a note
		return
	}

	marksOf := func(to netip.Addr) []uint32 {
		marks, work := h.rules.MarksOf(ruleset.Packet{Way: ruleset.ToIPVS, IPv6: to.Is6(), To: to})
		h.work += work
		return marks
	}

	// A rule that seems to match any address may have a condition that cannot be read, such as an ipset.
	ofAny := map[ipvs.Family][]uint32{ipvs.IPv4: marksOf(netip.IPv4Unspecified()), ipvs.IPv6: marksOf(netip.IPv6Unspecified())}
	for a := range w.startedVIPs() {
		if h.work > maxNoteWork {
			return
		}
		family := ipvs.FamilyOf(a)
		for _, mark := range marksOf(a) {
			if !slices.Contains(ofAny[family], mark) {
				found[ipvs.ServiceMarked(family, mark)] = true
			}
		}
	}
}
