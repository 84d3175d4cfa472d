package serving

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A probe asks a peer that is not understood for one VIP of a slot. See rule 21.
type probe struct {
	slot slot.ID
	vip  netip.Addr // zero: the slot has none, or the last one was answered
	sent time.Duration
}

// overhear tells the rules what has come from the peer's address, and which probes were answered.
func (r *pairRunner) overhear(now time.Duration) {
	p := r.pair
	p.mu.Lock()
	wanted, within := p.rules.LooksOut(), p.leaders().machine().Longest()/2
	p.mu.Unlock()

	heard, answered := r.paths.Overhear(now, within, wanted)
	if !heard && len(answered) == 0 {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if heard {
		p.rules.Overhear(now)
	}
	for id := range p.rules.Used().All() {
		if last := &r.probes[id]; slices.Contains(answered, last.vip) {
			last.vip = netip.Addr{}
			p.rules.Of(id).Answered()
		}
	}
}

// probe sends the probes that are due. The longest waiting come first, because the budget may have no room for all.
func (r *pairRunner) probe(now time.Duration) {
	p := r.pair
	var due []probe
	p.mu.Lock()
	for id := range p.rules.Used().All() {
		if p.rules.Of(id).Probe(now) {
			due = append(due, probe{slot: id, sent: r.probes[id].sent})
		}
	}
	p.mu.Unlock()
	slices.SortStableFunc(due, func(a, b probe) int { return cmp.Compare(a.sent, b.sent) })

	for _, next := range due {
		next.vip = p.turn(next.slot, r.node.VIPsOf(next.slot))
		if next.vip.IsValid() && !r.paths.Probe(next.vip) {
			continue
		}

		next.sent = now
		r.probes[next.slot] = next
		p.mu.Lock()
		p.rules.Of(next.slot).Probed(now)
		p.mu.Unlock()
	}
}

// turn returns the one of a slot's VIPs to ask for, or the zero value.
func (p *Pair) turn(id slot.ID, vips []netip.Addr) netip.Addr {
	if len(vips) == 0 {
		return netip.Addr{}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	return vips[p.rules.Of(id).Turn(len(vips))]
}

// occupied returns the slots that this node leaves to a peer which it does not understand. The caller must hold mu.
func (p *Pair) occupied(now time.Duration) (slots slot.Set) {
	for s := range p.inUse() {
		slots = slots.With(s.id, s.machine().Occupied(now))
	}
	return slots
}
