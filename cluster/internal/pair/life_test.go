package pair

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/twin"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// The simulation of a pair's life has a faultless link, and up to four hosts. They are killed and started, recovered,
// removed, replaced and cloned. Raft is reduced to the steps that change the voters.

// A disk is a data directory.
type disk struct {
	id, cluster, recorded string
	former                []string
	recoveredBy           map[string]string
	voters                []string
	joiner                string // the non-voter
	index                 uint64
	home                  twin.Home
}

func (d disk) partner() string {
	if len(d.voters) == 2 && slices.Contains(d.voters, d.id) {
		return d.voters[1-slices.Index(d.voters, d.id)]
	}
	return ""
}

func (d disk) sole() bool { return len(d.voters) == 1 && d.voters[0] == d.id }

type heard struct {
	Sender
	Beacon
}

// A server is a host with a disk.
type server struct {
	disk
	*Machine // nil: the rules do not apply
	address  string
	up       bool
	run      twin.Run
	inbox    []heard
	said     State // in its last beacon
	stale    bool  // the cluster has gone on without it
	copied   bool

	started, majority, granted, promised, fence time.Duration
}

// A lifeFault is seeded to show that the simulation finds it.
type lifeFault struct {
	without     rule
	pairsLate   bool // the only voter begins the rules after it has promoted the second
	forgetsHome bool
}

type life struct {
	rng     *rand.Rand
	seeded  lifeFault
	now     time.Duration
	servers []*server
	serial  uint64
	forked  bool          // two halves were recovered, so neither is stale
	acted   time.Duration // the operator's last action
	log     []string
	err     error
}

func (l *life) note(format string, args ...any) {
	l.log = append(l.log, fmt.Sprint(l.now, " ")+fmt.Sprintf(format, args...))
}

func (l *life) fail(format string, args ...any) {
	if l.err == nil {
		l.err = fmt.Errorf(format+"\n%s", append(args, strings.Join(l.log, "\n"))...)
	}
}

func (l *life) newID() string { l.serial++; return fmt.Sprintf("%04x-%d", l.rng.IntN(1<<16), l.serial) }

func (l *life) start(s *server) {
	if l.seeded.forgetsHome {
		s.home = twin.Home{}
	}
	l.serial++
	s.home = s.home.At(s.address, "")
	s.run = twin.Run{ID: l.serial, Began: int64(l.now)}.From(s.home)
	s.up, s.started, s.Machine, s.inbox, s.majority, s.granted, s.promised = true, l.now, nil, nil, 0, never, l.now+2*lan // an election takes that long
}

// running returns the server that the members of s's cluster reach by that id. A copy is not at the address they know.
func (l *life) running(s *server, id string) *server {
	for _, o := range l.servers {
		if o.up && !o.copied && !s.copied && o != s && o.id == id && o.cluster == s.cluster {
			return o
		}
	}
	return nil
}

// follower returns the partner of s, if s leads the two.
func (l *life) follower(s *server) *server {
	o := l.running(s, s.partner())
	switch {
	case o == nil || o.index > s.index && o.partner() != s.id:
		return nil
	case s.index != o.index:
		if s.index > o.index {
			return o
		}
	case s.fence > l.now || o.fence <= l.now && s.id < o.id: // rule 11
		return o
	}
	return nil
}

// raft takes one step of the leader s towards a cluster of two voters, with some delay.
func (l *life) raft(s *server) {
	if l.rng.IntN(4) != 0 || s.copied {
		return
	}
	joiner := l.running(s, s.joiner)
	follower := l.follower(s)
	switch {
	case follower != nil && follower.index < s.index:
		follower.voters, follower.joiner, follower.index = s.voters, s.joiner, s.index
	case !s.sole() || s.stale:
	case joiner == nil:
		for _, o := range l.servers {
			if o.up && o.cluster == "" {
				s.joiner, s.index, o.cluster = o.id, s.index+1, s.cluster
				o.voters, o.index = s.voters, s.index
				l.note("%s adds %s", s.address, o.address)
				break
			}
		}
	case l.seeded.pairsLate || l.pairing(s).MayPromote(s.joiner):
		s.voters, s.joiner, s.index = []string{s.id, s.joiner}, "", s.index+1
		l.note("%s promotes %s", s.address, joiner.address)
	}
}

func (l *life) pairing(s *server) Pairing {
	p := Pairing{Wanted: true, Recorded: s.recorded, Sole: s.sole(), Other: s.partner(), OtherWants: true}
	if o := l.running(s, p.Other); o != nil {
		p.Answers, p.Settled = true, o.index == s.index
	}
	if l.seeded.pairsLate && p.Other != "" && p.Other != p.Recorded {
		p.Recorded = ""
	} else if !l.seeded.pairsLate && l.running(s, s.joiner) != nil {
		p.Joiner = s.joiner
	}
	return p
}

// hellos is a round of the peer loop.
func (l *life) hellos(s *server) {
	for _, o := range l.servers {
		if o.up && o.cluster == s.cluster && len(s.former) == 0 && len(o.former) > 0 {
			s.former, s.recoveredBy = o.former, map[string]string{}
			for _, id := range o.former {
				s.recoveredBy[id] = cmp.Or(o.recoveredBy[id], o.id)
			}
		}
	}
	s.recorded = l.pairing(s).Peer()
}

// lease renews the majority lease of s, if it can have one.
func (l *life) lease(s *server) {
	if o := l.follower(s); l.now < s.promised || !s.sole() && (o == nil || o.Machine != nil && !o.MayGrant(l.now) || l.now < max(o.majority, o.started+lan)) {
		return
	} else if o != nil {
		if o.granted, o.promised = l.now, l.now+lan; o.Machine != nil {
			o.Granted(l.now)
		}
	}
	if s.majority < l.now { // an election wakes the peer loop
		l.hellos(s)
	}
	s.majority = l.now + lan - tick/2
}

func (l *life) tick(s *server) {
	if l.rng.IntN(4) == 0 {
		l.hellos(s)
	}
	l.raft(s)
	l.lease(s)
	if s.recorded == "" {
		s.Machine, s.inbox, s.fence = nil, nil, max(s.fence, s.majority)
		return
	}
	if s.Machine == nil {
		s.Machine = New(lan, false, l.now, uint64(l.now))
		s.without = l.seeded.without
	}
	backed := s.majority > l.now+lan/2
	self := Self{Sender: Sender{ID: s.id, Address: s.address, Cluster: s.cluster}, Former: s.former, RecoveredBy: s.recoveredBy}
	self.Details = Details{Run: s.run, Clock: int64(l.now), Peer: s.recorded, Partner: s.partner(), Index: s.index, VIPs: web}
	self.Whole = self.Partner != "" && (backed || l.now-s.granted < lan/2)
	s.Introduce(self)
	for _, h := range s.inbox {
		if !l.react(s, s.Meet(l.now, h.Sender, h.Beacon)) {
			return
		}
	}
	if s.inbox = s.inbox[:0]; s.Suspended(l.now) {
		s.majority = 0
	}
	s.Majority(l.now, s.majority)
	b := s.Tick(l.now, 0, backed && s.majority != 0)
	s.said = b.State
	for _, o := range l.servers { // the link reflects it, too
		if o.up {
			o.inbox = append(o.inbox, heard{s.Sender(), b})
		}
	}
	if s.Sent(l.now); s.Ask(l.now) {
		s.Gateway(l.now)
	}
	if until := max(s.Until(), s.majority); until != 0 || l.now > s.started+lan { // an earlier run's fence stays
		s.fence = until
	}
}

// react reports whether the run goes on.
func (l *life) react(s *server, r Relation) bool {
	switch r {
	case Original:
		if l.note("%s exits as a copy", s.address); !s.copied {
			l.fail("the original %s takes itself for the copy", s.address)
		}
		l.cleanUp(s)
	case Successor:
		if l.note("%s is superseded", s.address); !s.stale && !s.copied {
			l.fail("%s is superseded, but is a member", s.address)
		}
		s.disk, s.stale, s.copied, s.fence = disk{id: l.newID()}, false, false, 0
		l.start(s)
	default:
		return true
	}
	return false
}

// cleanUp ends an agent, and is ipvs-ha release. Even a copy sends its Notice, as if it did not know that it has moved.
func (l *life) cleanUp(s *server) {
	s.up, s.fence = false, 0
	for _, o := range l.servers {
		if o.up && o.Machine != nil && !o.copied && o.id == s.recorded && o.recorded == s.id && o.partner() == s.id && o.cluster == s.cluster {
			l.note("%s tells %s that it has ended", s.address, o.address)
			o.Ended(l.now, Notice{Run: s.run.ID, Echo: l.now})
		}
	}
}

func (l *life) owners() (list []*server) {
	for _, s := range l.servers {
		if s.fence > l.now {
			list = append(list, s)
		}
	}
	return list
}

// pass lets time pass. A stale director or a copy that has served alone must have ended before a member begins. Only two
// recovered halves, which each have a lease of their own, may overlap for a moment.
func (l *life) pass(d time.Duration) {
	for end := l.now + d; l.now < end && l.err == nil; l.now += tick {
		for _, i := range l.rng.Perm(len(l.servers)) {
			if s := l.servers[i]; s.up {
				l.tick(s)
			}
		}
		if owners := l.owners(); len(owners) > 1 && (!l.forked || l.now > l.acted+4*lan) {
			l.fail("%s and %s serve at %v", owners[0].address, owners[1].address, l.now)
		}
	}
}

// leaveBehind marks what the cluster of s goes on without.
func (l *life) leaveBehind(s *server) {
	for _, o := range l.servers {
		o.stale = o.stale || o != s && o.cluster == s.cluster
		l.forked = l.forked || o.stale && o.copied && o.sole() // such a copy is a cluster of its own
	}
	s.voters, s.joiner, s.index = []string{s.id}, "", s.index+1
}

// act is one action of the operator.
func (l *life) act() {
	s := l.servers[l.rng.IntN(len(l.servers))]
	partner := l.running(s, s.partner())
	switch action := l.rng.IntN(10); {
	case action < 3 && s.up:
		l.kill(s)
	case action < 7 && !s.up:
		l.note("%s starts", s.address)
		l.start(s)
	case action == 7 && !s.up && (s.stale || s.copied || s.cluster == ""):
		original := l.servers[l.rng.IntN(len(l.servers))]
		if s.disk, s.stale, s.copied = (disk{id: l.newID()}), false, false; original.recorded != "" && !original.copied && !original.stale && !l.forked {
			s.disk, s.copied = original.disk, true
		}
		l.note("%s gets a new disk; a copy of %s: %t", s.address, original.address, s.copied)
	case !s.up || s.copied || s.partner() == "" || s.recorded != s.partner():
		return
	case partner == nil && s.Machine != nil && !s.Own().HearsPeer && l.now > s.started+2*lan && (!s.stale || action == 9):
		l.note("%s is recovered; it is stale: %t", s.address, s.stale)
		l.forked, s.stale, s.promised = l.forked || s.stale, false, l.now+lan // the command first listens for the peer
		l.leaveBehind(s)
		s.former, s.recoveredBy, s.cluster = append(slices.Clone(s.former), s.cluster), maps.Clone(s.recoveredBy), l.newID()
	case action == 9 && partner != nil && s.majority > l.now && partner.index == s.index:
		l.note("%s removes %s, which is lost before it learns that", s.address, partner.address)
		l.leaveBehind(s)
		partner.up = false
	default:
		return
	}
	l.acted = l.now
}

// kill checks that the failure of a standby does not stop the owner, whatever the two were doing.
func (l *life) kill(s *server) {
	l.note("%s is killed", s.address)
	owners := l.owners()
	if l.rng.IntN(2) == 0 {
		l.cleanUp(s)
	}
	if s.up = false; len(owners) != 1 || l.forked || l.rng.IntN(2) == 0 {
		return
	}
	o := owners[0]
	if slices.ContainsFunc(l.servers, func(p *server) bool { return p.id == o.recorded && p.said != Standby }) { // a claim stands; rule 5
		return
	}
	if !o.up || o.stale || o.copied || o.majority < l.now && (o.Machine == nil || o.Until() == 0) {
		return
	}
	for end := l.now + 3*lan; l.now < end && l.err == nil; {
		if l.pass(tick); o.fence < l.now {
			l.fail("the loss of %s stops %s at %v", s.address, o.address, l.now)
		}
	}
}

func live(seed uint64, seeded lifeFault) error {
	l := &life{rng: rand.New(rand.NewPCG(seed, 2)), seeded: seeded, now: time.Hour}
	for i := range 4 {
		l.servers = append(l.servers, &server{address: fmt.Sprint("d", i+1), disk: disk{id: l.newID()}})
	}
	first := l.servers[0]
	first.cluster, first.voters = l.newID(), []string{first.id}
	l.start(first)
	l.start(l.servers[1])
	for range 60 {
		l.pass(time.Duration(l.rng.Int64N(int64([]time.Duration{lan / 2, lan, 4 * lan}[seed%3]))))
		l.act()
	}
	l.pass(12 * lan)
	owners := l.owners()
	for _, s := range l.servers {
		member := s.up && !s.stale && !s.copied && (s.recorded != "" || s.sole())
		if member && (len(owners) != 1 || !l.forked && (owners[0].stale || owners[0].copied && owners[0].id == s.id)) {
			l.fail("in the end, %s runs, but no member serves", s.address)
		}
	}
	return l.err
}

// TestSimulationOfALife runs a tenth as many schedules as TestSimulation.
func TestSimulationOfALife(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	first, schedules := seeds()
	for seed, failed := first, 0; seed < first+(schedules+9)/10 && failed < 3; seed++ {
		if err := live(seed, lifeFault{}); err != nil {
			failed++
			t.Errorf("PAIR_SEED=%d PAIR_SCHEDULES=1: %v", seed, err)
		}
	}
}

// TestJoinerOfTheYieldingSide repeats a rare schedule: both halves were recovered, and a joiner leads before its first beacon.
func TestJoinerOfTheYieldingSide(t *testing.T) {
	if with, without := live(20492, lifeFault{}), live(20492, lifeFault{without: asideForBoth}); with != nil || without == nil {
		t.Errorf("%v; without the rule: %v", with, without)
	}
	if err := cmp.Or(live(42359, lifeFault{}), live(58366, lifeFault{})); err != nil { // it leads when the standing aside ends
		t.Error(err)
	}
}

func TestSimulationOfALifeFindsSeededFaults(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for seeded, finding := range map[lifeFault]string{
		{pairsLate: true}:     "the loss of",
		{without: heedOthers}: " serve at ",
		{without: sameRun}:    " serve at ",
		{without: ownerEnded}: " serve at ",
		{forgetsHome: true}:   "the original",
	} {
		found := false
		for seed := uint64(0); seed < 2000 && !found; seed++ {
			err := live(seed, seeded)
			found = err != nil && strings.Contains(strings.SplitN(err.Error(), "\n", 2)[0], finding)
		}
		if !found {
			t.Errorf("%+v: no schedule fails with %q", seeded, finding)
		}
	}
}
