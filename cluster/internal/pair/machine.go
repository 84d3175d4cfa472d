package pair

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/model/voice"
)

// Times before and after all others. Zero would be recent on a host that has just booted.
const (
	never   time.Duration = -1 << 61
	forever time.Duration = 1 << 61
)

// A Machine is one director's side of the rules. It is not safe for concurrent use.
type Machine struct {
	first     bool
	outranked bool // the peer has a higher Share.Rank
	ofGroup   bool
	excludes  bool // see Exclude
	loan      Loan
	link      Link
	leases    leases
	gateway   gateway

	// Tests switch off one rule, and all from lacksFrom on to get an older release.
	without, lacksFrom rule

	own, peer Beacon
	until     time.Duration // the end of the permit
	unsent    time.Duration // the same without the last tick's extension
	released  time.Duration // the end of a permit that was given up, until the fence is known to be shut

	ticked    time.Duration
	heard     time.Duration // the peer's last beacon
	served    time.Duration // the last one in which it served; 0: none
	mutual    time.Duration // the last one in which it heard this director
	connected time.Duration // when this director was last not cut off
	cut       time.Duration // when it had last been cut off for L/2

	unheard  time.Duration // the last tick at which it did not hear the peer
	lonely   time.Duration // the last one at which it was cut off
	returned time.Duration // its start, or the last tick without a carrier; never once its port is known to forward

	// isolated is since when it has been unproven without a break, or forever. hadStandIn is Link.StandIn before that.
	isolated   time.Duration
	hadStandIn bool

	// contact is when this run first heard the peer.
	contact    time.Duration
	unverified unverified

	promised time.Duration // the end of its promises to the peer
	granted  time.Duration // the last of them, or the start of this run

	ended   Notice        // about the run of the peer's last beacon; zero: none
	vacated time.Duration // its echo, if that run was the owner

	// It does not claim before these. Unlike quiet, listens holds for all slots.
	quiet, listens time.Duration

	waiting time.Duration // the start of the wait; forever until the claim is sent
	sure    time.Duration // when the claim was last not in doubt
	doubt   bool

	challenged bool // at the last tick, it yielded to a peer that claims or serves

	self      Self
	others    []*Other
	echo      uint64        // see Details.Echo
	aside     time.Duration // until then it leaves the VIPs to one of others
	contested time.Duration // see Contested

	rival    bool // another director served at the last tick
	announce bool
	voice    voice.Voice
	spoke    time.Duration // since then it has served sparingly without a new announcement
}

// New returns a standby. first says that it has the lower id. Its beacons' numbers continue after
// number.
//
// The Machine does not know the permit of an earlier run: after a restart, the caller grants no
// lease until that has ended.
func New(lease time.Duration, first bool, now time.Duration, number uint64) *Machine {
	return &Machine{
		first:      first,
		leases:     leases{own: lease},
		gateway:    gateway{asked: never, answered: never, counted: never, trusted: never},
		unverified: unverified{heard: never, probed: never},
		own:        Beacon{Number: number, Class: NotReady, Lease: lease},
		until:      never, unsent: never, released: never, heard: never, mutual: never, cut: never, quiet: never, promised: never,
		aside: never, contested: never, vacated: never, contact: forever, isolated: forever,
		ticked: now, connected: now, granted: now, unheard: now, lonely: now, returned: now, spoke: now,
	}
}

// Listen keeps a new Machine from claiming until it would have heard an owner. That owner would yield to the claim,
// and go on yielding if this director stalls while it starts (rule 5).
func (m *Machine) Listen(now time.Duration) {
	if m.applies(listenFirst) {
		m.listens = now + m.Longest()/3
	}
}

// Exclude tells whether the peer's release is too old to be handed anything (rule 9).
func (m *Machine) Exclude(peer bool) { m.excludes = peer }

// Hear reports a beacon of the peer. Meet calls it.
func (m *Machine) Hear(now time.Duration, b Beacon) {
	if b.Number <= m.peer.Number && m.applies(ignoreOlder) { // rule 4
		return
	}
	// Rule 15. A run that is still heard later has come back, with a snapshot of its host's memory.
	if m.PeerEnded() && b.run == m.ended.Run && now-m.ended.Echo < m.leases.shortest()/2 && m.applies(ignoreEnded) {
		return
	}
	if m.applies(beaconEndsNotice) {
		m.vacated = never
	}
	m.contact = min(m.contact, now)
	m.peer, m.heard, m.ended = b, now, Notice{}
	if b.State == Serving {
		m.served = now
	}
	if b.HearsPeer {
		m.mutual = now
	}
	m.hearLease(now, b.Lease)
}

// Tick decides, and returns the beacon to send. backed says that this director's majority lease is
// being renewed. The caller keeps the order of rule 4: it reads now, empties its sockets into Meet
// and Gateway, calls Tick, sends the beacon, calls Sent, and only then passes Until to the fence.
func (m *Machine) Tick(now time.Duration, class uint8, backed bool) Beacon {
	// The peer may know no longer lease than this director's own.
	stalled := now-m.ticked > m.leases.own/3
	heardPeer, doubted := m.own.HearsPeer, m.doubt
	m.ticked, m.unsent = now, m.until
	m.own.Number++
	if m.own.Class = class; now < m.aside { // rule 14; m.until stays for rule 10
		m.own.State, m.own.Class = Standby, NotReady
	}
	if m.Defers(now) { // rule 17
		m.own.Class = NotReady
	}
	m.expireLease(now)
	m.observe(now, stalled)

	if m.own.State == Serving && now >= m.until && m.applies(lapse) { // rule 3
		m.own.State = Standby
	}
	changed := m.doubt != doubted || m.own.HearsPeer != heardPeer
	if stalled && m.applies(restartOnStall) || changed && m.applies(restartOnChange) { // rule 2
		m.startWait(now)
	}
	yields := m.own.Class == NotReady || m.yields(backed) || m.holdsBack(now)
	m.decide(now, yields, backed)
	m.followReturn(now)
	m.planAnnouncements(now, m.chooseVoice(now, yields, backed), m.own.HearsPeer && !heardPeer)
	return m.own
}

// Sent reports that the last tick's beacon has been sent. A late one extends no permit (rule 4): two
// pauses in a row could otherwise keep an owner serving for longer than its peer waits for a beacon.
func (m *Machine) Sent(now time.Duration) {
	m.leases.date(now)
	if m.waiting == forever {
		m.waiting = now
	}
	if now-m.ticked <= m.leases.shortest()/3 || m.until <= m.unsent || !m.applies(sendInTime) {
		return
	}
	if m.until = m.unsent; m.own.State == Serving && now >= m.until {
		m.own.State = Standby
	}
}

// observe sets the beacon's flags, and the doubt.
func (m *Machine) observe(now time.Duration, stalled bool) {
	own, l := &m.own, m.Longest()
	own.HearsPeer, own.HearsGateway = m.hearsPeer(now), m.hearsGateway(now)
	if !own.HearsPeer {
		m.unheard = now
	}
	if own.cutOff() {
		m.lonely = now
	}
	// Neither a pause nor the wait for the gateway's first answer is a fault of the link.
	if !own.cutOff() || stalled {
		m.connected = now
	} else if now-m.connected > l/2 {
		m.cut = now
	}
	own.WasCutOff = now-m.cut < 10*l
	m.doubt = own.cutOff() || own.HearsPeer && m.peer.cutOff() && m.peer.State != Standby // rule 7
	if !m.doubt {
		m.sure = now
	}
}

func (m *Machine) decide(now time.Duration, yields, backed bool) {
	own := &m.own
	m.challenged = yields && m.peer.State != Standby && (own.HearsPeer || m.challenged)
	switch {
	case own.State == Serving && !backed && m.beaten(now, yields):
		own.State = Standby // m.until stays for rule 10: a pause may delay the fence
	case yields && own.State == Serving: // the permit runs out
	case yields:
		own.State = Standby
	case own.State == Serving || now >= m.endOfWait() || m.inherits(now): // rules 3, 1 and 15
		l := m.leases.shortest()
		own.State, m.until = Serving, max(m.until, now+l-l/timing.Drift-timing.FenceLateness)
	case own.State == Standby && now >= max(m.quiet, m.listens): // rule 1
		own.State, m.sure = Claiming, now
		m.startWait(now)
	}
}

func (m *Machine) hearsPeer(now time.Duration) bool { return now-m.heard < m.Longest()/2 }

// Majority reports a lease that both voters have granted to this director, when it is granted and
// before each tick. It serves at once, and extends the lease as its permit (rule 3). However long
// the lease, the permit has the usual length: the peer's promise can end early.
func (m *Machine) Majority(now, until time.Duration) {
	if now < until && !m.Suspended(now) {
		m.unverified.leased = true
		until = min(until, now+m.leases.own)
		m.own.State, m.until, m.unsent = Serving, max(m.until, until), max(m.unsent, until)
	}
}

// MayGrant reports whether this director may grant its peer a lease (rule 10). The caller holds
// one lock from MayGrant to Granted, and from Tick until the fence knows Until.
func (m *Machine) MayGrant(now time.Duration) bool {
	// Rule 14. A peer that has just joined does not follow the rules yet, and would not stand aside too.
	if m.Suspended(now) && !m.hearsPeer(now) && m.applies(asideForBoth) {
		return false
	}
	if m.wantsLease(now) { // rule 16
		return false
	}
	return now >= max(m.until, m.released)+timing.FenceLateness || !m.applies(withholdGrant)
}

// Granted reports that this director has granted its peer a lease. That ends its claim (rule 10).
func (m *Machine) Granted(now time.Duration) {
	m.unverified.leased = true
	if m.granted = now; m.applies(grantEndsClaim) {
		m.own.State, m.quiet = Standby, max(m.quiet, now+m.Longest()/2)
	}
}

// Promised tells when this director's promises to its peer end. They outlast the wait of rule 1 if the
// lease is stretched. The claim goes on meanwhile, so that the two waits do not add up (rule 13).
func (m *Machine) Promised(until time.Duration) { m.promised = until }

// Release ends the permit for a planned move, and leaves the peer L to take over. The fence may be slow, so the
// permit counts for MayGrant until its end, or until the caller passes the result to Shut.
func (m *Machine) Release(now time.Duration) (permit time.Duration) {
	if m.applies(awaitFence) {
		m.released = max(m.released, m.until)
	}
	m.own.State, m.until, m.vacated, m.quiet = Standby, never, never, now+m.Longest()
	return m.released
}

// Shut reports that the fence no longer has the permit that Release has returned.
func (m *Machine) Shut(permit time.Duration) {
	if m.released <= permit {
		m.released = never
	}
}

// Releasing reports whether the fence may still have a permit that was given up.
func (m *Machine) Releasing(now time.Duration) bool { return now < m.released+timing.FenceLateness }

// Until returns the end of the permit, or 0 unless this director serves. When it falls to 0, the
// caller shuts the fence.
func (m *Machine) Until() time.Duration {
	if m.own.State != Serving {
		return 0
	}
	return m.until
}

// Own returns the last tick's beacon, with the present state.
func (m *Machine) Own() Beacon { return m.own }

// Peer returns the peer's last beacon, however old.
func (m *Machine) Peer() Beacon { return m.peer }

// PeerServes reports whether the peer is heard, and serves.
func (m *Machine) PeerServes(now time.Duration) bool {
	return m.hearsPeer(now) && m.peer.State == Serving
}

// PeerServed returns when the peer was last heard serving, or 0.
func (m *Machine) PeerServed() time.Duration { return m.served }
