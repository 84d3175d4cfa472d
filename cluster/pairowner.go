package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/beacon"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A pairOwner stands between the lease and the Owner. While the rules of a pair apply, the Owner may serve
// as long as the majority lease or the pair's permit lasts, and sees one tenure for both. Otherwise all calls pass
// unchanged. Its lock comes after that of the leaseRunner.
type pairOwner struct {
	Owner
	now     func() time.Duration
	length  time.Duration // of a lease
	changed notify.Ping   // wakes runPair: record.Peer has changed

	mu      sync.Mutex
	machine *pair.Machine // nil: the rules do not apply
	paths   *beacon.Paths
	peer    entry
	began   time.Duration // when the rules began with this peer

	majority time.Duration // end of the majority lease; 0: none
	renewed  time.Duration // when that was last set
	permit   time.Duration // end of the permit for which a beacon was sent
	granted  time.Duration // when this node last granted the peer a lease; 0: never
	promised time.Duration // the end of this node's promises to others
	fitness  Fitness
	told     int // the damped class

	peerAlone bool   // by its last beacon
	tenure    Tenure // the last one that the Owner was told of
	led       struct {
		term  uint64
		since time.Duration
	}
}

// Hold implements Owner.
func (p *pairOwner) Hold(until time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	if p.suspended(now) {
		until = 0
	}
	p.majority, p.renewed = until, now
	if p.machine != nil {
		p.machine.Majority(now, until)
	}
	p.push()
}

// suspended reports whether the majority lease does not count, because of a director outside the pair.
func (p *pairOwner) suspended(now time.Duration) bool {
	return p.machine != nil && p.machine.Suspended(now)
}

// peerID returns the id of the node with which the rules are being followed, or "".
func (p *pairOwner) peerID() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.peer.ID
}

// push passes the later deadline on.
func (p *pairOwner) push() {
	p.Owner.Hold(max(p.majority, p.ownPermit()))
}

func (p *pairOwner) ownPermit() time.Duration {
	if p.machine == nil {
		return 0
	}
	return min(p.permit, p.machine.Until())
}

// Release implements Owner. The permit ends only for a peer that is waiting for the lease.
func (p *pairOwner) Release(ctx context.Context, next string) error {
	p.mu.Lock()
	keeps := next == "" && p.now() < p.ownPermit()
	machine, permit := p.machine, time.Duration(0)
	if !keeps {
		permit = p.resign(Tenure{Fall: lease.Given, Heir: p.peer.Name})
	}
	p.mu.Unlock()
	if keeps {
		return errors.New("this half of a pair serves on alone")
	}
	if err := p.Owner.Release(ctx, next); err != nil || machine == nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	machine.Shut(permit)
	return nil
}

// resign ends the permit, and returns the result of pair.Machine.Release.
func (p *pairOwner) resign(how Tenure) (permit time.Duration) {
	if p.machine == nil {
		return 0
	}
	now := p.now()
	permit = p.machine.Release(now)
	p.majority, p.permit = 0, 0
	p.end(now, how)
	p.push()
	return permit
}

// releasing reports whether the rules must go on, because only they know that the fence may still be open.
func (p *pairOwner) releasing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.machine != nil && p.machine.Releasing(p.now())
}

// Record implements Owner. A majority lease that comes or goes while this node serves on is no news.
func (p *pairOwner) Record(t Tenure) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case t.Ended == 0 && (p.inTenure() || p.suspended(p.now())):
	case t.Ended == 0:
		p.tenure = t
		p.Owner.Record(t)
	case p.machine != nil && (t.Fall == lease.Given || t.Fall == lease.Stopped || t.Fall == lease.Barred):
		p.resign(t)
	case p.now() >= p.ownPermit():
		p.end(t.Ended, t)
	}
}

func (p *pairOwner) inTenure() bool { return p.tenure.Leased != 0 && p.tenure.Ended == 0 }

// end tells the Owner how its tenure has ended, if it has one.
func (p *pairOwner) end(at time.Duration, how Tenure) {
	if t := &p.tenure; p.inTenure() {
		t.Ended, t.Fall, t.Heir, t.Why, t.Silent, t.Since = at, how.Fall, how.Heir, how.Why, how.Silent, how.Since
		p.Owner.Record(*t)
	}
}

// setFitness takes this node's fitness, and the class that the other nodes are told.
func (p *pairOwner) setFitness(f Fitness, told int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.fitness, p.told = f, told; f.Barred && p.ownPermit() != 0 {
		p.resign(Tenure{Fall: lease.Barred, Why: f.Why()})
	}
}

// setPromised takes the end of this node's promises to others, which a release brings forward.
func (p *pairOwner) setPromised(until time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.promised = until
}

// gate serves lease.Config.Gate. It shares its lock with the permit, so that this node never has one while it
// grants a lease. This is rule 10.
func (p *pairOwner) gate(length time.Duration, grant func() (ok bool, promised time.Duration)) (allowed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	if p.machine != nil && !p.machine.MayGrant(now) {
		return false
	}
	if ok, promised := grant(); ok {
		p.granted, p.promised = now, promised
		if p.machine != nil {
			p.machine.Recall(length)
			p.machine.Granted(now)
		}
	}
	return true
}

// backed reports whether this node's majority lease is being renewed.
func (p *pairOwner) backed(now time.Duration) bool {
	return now < min(p.majority-p.length/2, p.renewed+p.length/2)
}

// calm reports whether either node's majority lease is being renewed.
func (p *pairOwner) calm(now time.Duration) bool {
	return p.backed(now) || p.granted != 0 && now-p.granted < p.length/2
}

func (p *pairOwner) hasMajority() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calm(p.now())
}

// leases returns the recorded ones, updated with what the machine knows.
func (p *pairOwner) leases(recorded datadir.PairLeases) datadir.PairLeases {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.machine == nil {
		return recorded
	}
	return datadir.PairLeases{Longest: p.machine.Longest(), Peer: cmp.Or(p.machine.Peer().Lease, recorded.Peer)}
}

func (p *pairOwner) alone(now time.Duration) bool { return now >= p.majority && now < p.ownPermit() }

func (p *pairOwner) peerServesAlone(now time.Duration) bool {
	return p.machine != nil && p.peerAlone && p.machine.PeerServes(now)
}

// peerOutlasts reports whether only the peer serves, two leases after this node was first seen to lead in term.
func (p *pairOwner) peerOutlasts(term uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	if p.led.term != term {
		p.led.term, p.led.since = term, now
	}
	return now-p.led.since >= 2*p.length && p.peerServesAlone(now) && now >= max(p.majority, p.ownPermit())
}

// state returns the part of a PairState that the beacons tell, and whether this node has a permit.
func (p *pairOwner) state() (s PairState, serves bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.machine == nil {
		return s, false
	}
	now, own := p.now(), p.machine.Own()
	s = PairState{
		Peer: p.peer.ID, PeerName: p.peer.Name, Alone: p.alone(now), PeerAlone: p.peerServesAlone(now), PeerServes: p.machine.PeerServes(now),
		HearsPeer: own.HearsPeer, HeardByPeer: own.HearsPeer && p.machine.Peer().HearsPeer, HearsGateway: own.HearsGateway,
	}
	s.Others = p.others(now)
	s.Rival, s.Starting = p.machine.Contested(now), now-p.began < pathPatience
	status := p.paths.Status(now, pathPatience+p.length)
	s.RejectsBeacons, s.LacksAddress, s.PeerLacksAddress = status.OtherSecret, status.LacksAddress, status.PeerLacksAddress
	for _, path := range status.Paths {
		if path.Name == beacon.NoGateway {
			s.NoGateway = true
			continue
		}
		s.Paths = append(s.Paths, PairPath(path))
	}
	return s, now < p.ownPermit()
}
