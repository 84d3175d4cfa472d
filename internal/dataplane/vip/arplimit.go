package vip

import (
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/voice"
)

// countVIPs tells the budget how many IPv4 VIPs each interface has.
func (k *Keeper) countVIPs(all []Address) {
	ports, vips := map[string]int{}, map[int]int{}
	for _, a := range all {
		l := k.host.Links[a.Interface]
		if !a.Addr().Is4() || l.Index == 0 || l.NoARP {
			continue
		}
		if ports[l.Name] == 0 {
			ports[l.Name] = belowVirtualMAC(k.host, l).Index
		}
		vips[ports[l.Name]]++
	}

	k.ports = ports
	k.arp.SetVIPs(vips)
}

// portOf returns the index of the interface whose budget the announcements of a use, or 0 if they are no ARP frames.
func (k *Keeper) portOf(a netip.Addr) int {
	if !a.Is4() {
		return 0
	}
	return k.ports[k.held[a].Interface]
}

// roomFor counts the frame in its budget and returns 0, or returns how long it must wait.
func (k *Keeper) roomFor(t *nextFrame, v voice.Voice) time.Duration {
	port := k.portOf(t.a)
	if port == 0 {
		return 0
	}
	return k.arp.Take(port, t.class(v))
}

// unannounced returns Status.Unannounced.
func (k *Keeper) unannounced() (slots slot.Set) {
	for _, l := range k.schedule.lanes {
		if l.kind != takeoverFirst || l.blocked == 0 {
			continue
		}
		for _, t := range l.queue {
			slots |= slot.Of(k.slotOf(t.a))
		}
	}
	return slots & k.owned
}
