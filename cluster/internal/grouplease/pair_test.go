package grouplease

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/twin"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A half joins a host's leases to the real rules of a pair, as package cluster does. One of the two always reaches the other
// with its beacons, and hears its gateway, so the pair's exception never applies. Package pair simulates the other cases.
type half struct {
	*host
	peer *half
	mute time.Duration // until then its beacons are lost, and its gateway does not answer

	rules                   *pair.Slots
	inbox                   []func(now time.Duration)
	leased, renewed, extent [slots]time.Duration // the majority's lease, when that was set, and the permit that was sent
}

func (p *half) sender() pair.Sender {
	return pair.Sender{ID: p.id, Cluster: "c", Details: pair.Details{Run: twin.Run{ID: uint64(p.n + 1)}, Peer: p.peer.id, Partner: p.peer.id, Whole: true}}
}

func (p *half) start() {
	*p = half{host: p.host, peer: p.peer, mute: p.mute}
	p.rules = pair.NewSlots(pair.New(p.profile.Lease, p.n == 0, p.clock(), uint64(p.w.now)))
	p.rules.Introduce(pair.Self{Sender: p.sender()})
	p.after(0, p.tick)
}

func (p *half) tick() {
	w, now := p.w, p.clock()
	for _, hear := range p.inbox {
		hear(now)
	}
	p.inbox = nil
	for id := slot.ID(1); id < slots; id++ {
		p.rules.Of(id).Majority(now, p.leased[id])
		p.rules.Of(id).Promised(p.machine.Bound(id))
	}
	b, shares := p.rules.Tick(now, func(id slot.ID) (class, rank uint8, backed bool) {
		class, half := pair.NotReady, p.profile.Lease/2
		if id != slot.Default && p.applied != 0 && p.table.usable(id) && !p.fitness[id].Barred && !p.machine.closed {
			class = uint8(min(p.machine.Told(id).Class, lease.MaxClass))
		}
		return class, uint8(p.rank[id]), now < min(p.leased[id]-half, p.renewed[id]+half)
	})
	if asks := p.rules.Ask(now); p.mute <= w.now {
		w.after(w.upTo(ms), func() {
			p.peer.inbox = append(p.peer.inbox, func(now time.Duration) { p.peer.rules.Meet(now, p.sender(), b, &shares) })
		})
		if asks {
			p.inbox = append(p.inbox, p.rules.Gateway)
		}
	}
	for id := slot.ID(1); id < slots; id++ {
		m, before := p.rules.Of(id), p.extent[id]
		m.Sent(now)
		if p.extent[id] = m.Until(); p.extent[id] != before {
			p.push(id)
		}
	}
	p.machine.Advance()
	p.after(p.rules.Of(slot.Default).Interval(), p.tick)
}

func (p *half) permit(id slot.ID) time.Duration { return min(p.extent[id], p.rules.Of(id).Until()) }

func (p *half) push(id slot.ID) { p.fence(id, max(p.leased[id], p.permit(id))) }

func (p *half) hold(id slot.ID, until time.Duration) {
	p.leased[id], p.renewed[id] = until, p.clock()
	p.rules.Of(id).Majority(p.clock(), until)
	p.push(id)
}

func (p *half) resign(id slot.ID) (permit time.Duration) {
	permit = p.rules.Of(id).Release(p.clock())
	p.leased[id], p.extent[id] = 0, 0
	p.push(id)
	return permit
}

// release returns what to call when the fence is shut.
func (p *half) release(id slot.ID, heir string) (shut func(), err error) {
	if heir == "" && p.Permits().Has(id) {
		return nil, errOpen
	}
	permit := p.resign(id)
	return func() { p.rules.Of(id).Shut(permit) }, nil
}

func (p *half) gate(id slot.ID, usual time.Duration, grant func() bool) bool {
	m := p.rules.Of(id)
	if !m.MayGrant(p.clock()) && p.w.without != withholdGrant {
		return false
	}
	if grant() {
		p.rules.Recall(usual)
		m.Granted(p.clock())
	}
	return true
}
