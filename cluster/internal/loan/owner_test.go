package loan

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

const (
	lease = 300 * time.Millisecond
	slots = 2 // the default one and a group
)

// An owner is the part of a director that decides whether it serves. Its gateway always answers.
type owner struct {
	rules              *pair.Slots
	majority, promised [slots]time.Duration
}

func (d *director) startOwner() {
	d.rules = pair.NewSlots(pair.New(lease, false, d.now, uint64(d.now)))
	self := pair.Self{Sender: pair.Sender{ID: d.name, Address: d.name, Cluster: "c"}}
	self.Run.ID, self.Peer, self.Partner = uint64(d.run), d.peer.name, d.peer.name
	d.rules.Introduce(self)
	d.started = d.now
}

// renew asks for a majority lease: the leader for the default slot, and its follower or a holder for the group.
func (d *director) renew(id slot.ID) {
	switch p := d.peer; {
	case d.now < max(d.promised[id], d.started+lease):
		return
	case d.role == leader && d.standsIn() && d.standInGrants:
	case id == slot.Default && d.role != leader, id != slot.Default && d.role != follower && !d.standsIn():
		return
	case id != slot.Default && d.rank() > p.rank(): // the owner of a group hands over by itself
		return
	case !d.connected() || d.now < max(p.majority[id], p.started+lease) || !p.rules.Of(id).MayGrant(d.now):
		return
	default:
		p.promised[id] = d.now + lease
		p.rules.Of(id).Granted(d.now)
		p.rules.Of(id).Promised(p.promised[id])
	}
	d.majority[id] = d.now + lease*11/12
}

// The classes of package fault that matter here.
const (
	drained  = 2
	oldTable = 4
	failed   = 16
)

func (d *director) rank() uint8 {
	if d.view().Lags {
		return d.class | oldTable
	}
	return d.class
}

func (w *world) passTime(d time.Duration) { w.pass(int(d/(lease/6)) * stepsPerTick) }

// lendForever stops and starts d, and keeps its loan from ending. Its peer's faults must then move the VIPs to it.
func (d *director) lendForever() {
	p := d.peer
	d.silent, p.silent, d.rewired = false, false, d.now
	d.stopCleanly()
	d.awaitCommit("the survivor does not commit")
	d.await("the survivor does not serve", func() bool { return min(p.fence[0], p.fence[1]) > d.now })
	obstacles := []*bool{&d.blind, &d.diskFull, &p.blind, &p.diskFull, &d.mute}
	obstacle := obstacles[d.draw(len(obstacles))]
	*obstacle = true
	d.start()
	d.passTime(patience + 2*stride)
	acked := len(d.acked)
	p.class = failed
	if d.blind || d.diskFull { // it gets the entries all the same
		p.class = drained
	}
	d.passTime(4 * lease)
	d.check(d.stored.Lent != 0, "a loan ends in spite of its obstacle")
	d.check(min(d.fence[0], d.fence[1]) > d.now, "a loan prevents a failover")
	d.check(!d.mute || len(d.acked) == acked, "a holder commits beside a running lender")
	d.check(!d.mute || d.view().Lags, "a short log is taken for complete")
	*obstacle, p.class = false, 0
}

func (d *director) beacon() {
	d.rules.SetLoan(pair.Loan{Lender: d.view().Lender && !d.hidesLoan, Index: uint64(len(d.log))})
	for id := range slot.ID(slots) {
		d.renew(id)
		d.rules.Of(id).Majority(d.now, d.majority[id])
	}
	b, shares := d.rules.Tick(d.now, func(id slot.ID) (uint8, uint8, bool) {
		return d.rank(), d.name[0], d.majority[id] > d.now+lease/2
	})
	if d.peer.up && !d.silent {
		from := d.rules.Of(slot.Default).Sender()
		from.Index = uint64(len(d.log))
		d.peer.rules.Meet(d.now, from, b, &shares)
	}
	if d.rules.Ask(d.now) {
		d.rules.Gateway(d.now)
	}
	for id := range slot.ID(slots) {
		m := d.rules.Of(id)
		if m.Sent(d.now); m.Until() != 0 || d.now > d.started+lease { // an earlier run's fence stays
			d.fence[id] = max(m.Until(), d.majority[id])
		}
		passes := !(d.silent && d.peer.silent) && d.now > d.rewired+4*lease
		d.check(!passes || min(d.fence[id], d.peer.fence[id]) <= d.now, "a slot has two owners")
	}
}
