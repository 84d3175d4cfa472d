package pair

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/twin"
)

var web = NewVIPs([]string{"192.0.2.1", "192.0.2.2"})

// director returns half of a pair whose partner is silent, or without a partner a cluster of one.
func director(id, cluster, partner string, changes ...func(*Self)) Self {
	s := Self{Sender: Sender{ID: id, Address: id, Cluster: cluster}}
	s.Details = Details{Run: twin.Run{ID: 1, Began: 100}, Clock: 200, Peer: partner, Partner: partner, Index: 10, VIPs: web}
	for _, change := range changes {
		change(&s)
	}
	return s
}

func recovered(former, by string) func(*Self) {
	return func(s *Self) {
		s.Former, s.FormerID, s.FormerBy, s.RecoveredBy = []string{former}, former, by, map[string]string{former: by}
	}
}

func withPeer(id string) func(*Self)   { return func(s *Self) { s.Peer = id } }
func withVIPs(v ...string) func(*Self) { return func(s *Self) { s.VIPs = NewVIPs(v) } }
func whole(s *Self)                    { s.Whole = true }
func longerLog(s *Self)                { s.Index++ }
func olderRelease(s *Self)             { s.Details = Details{} }

// meets returns what other is to an owner, and whether that stops serving although it has a majority lease.
func meets(self, other Self) (Relation, bool) {
	m := New(lan, false, 0, 0)
	m.Introduce(self)
	m.Majority(0, lan)
	relation := m.Meet(ms, other.Sender, Beacon{Number: 1, State: Serving, Lease: lan})
	m.Majority(ms, lan)
	return relation, m.Tick(ms, 0, true).State != Serving
}

// TestTwoOwnersMeet looks from both sides. The second director is the one that yields, if any does.
func TestTwoOwnersMeet(t *testing.T) {
	clone := func(s *Self) { s.Address, s.Run = "b", twin.Run{ID: 2, Began: 50, Hops: 1} }
	for name, tc := range map[string]struct {
		stays, other Self
		is, sees     Relation
		yields       bool
	}{
		"the old peer returns":         {director("a", "2", "", recovered("1", ""), withPeer("b")), director("b", "1", "a"), Stale, Successor, true},
		"it hears its replacement":     {director("c", "2", "a", recovered("1", "a")), director("b", "1", "a"), Stale, Successor, true},
		"a removed half":               {director("c", "1", "a", longerLog), director("b", "1", "a"), Stale, Newer, true},
		"it hears its former peer":     {director("a", "1", "", longerLog, withPeer("b")), director("b", "1", "a"), Stale, Newer, true},
		"it has not noticed that yet":  {director("a", "1", "", longerLog, withPeer("b")), director("b", "1", "a", whole), Stale, Partner, false},
		"removed, then recovered":      {director("c", "2", "", longerLog, recovered("1", ""), withPeer("a")), director("b", "1", "a"), Stale, Newer, true},
		"it is put to another use":     {director("b", "2", "", longerLog, recovered("1", ""), withPeer("a"), withVIPs("192.0.2.9")), director("c", "1", "a"), Stranger, Stranger, false},
		"a removed half is recovered":  {director("c", "1", "a", whole), director("b", "2", "", recovered("1", ""), withPeer("a")), Rival, Rival, true},
		"both recovered, one replaced": {director("c", "3", "a", recovered("1", "a")), director("b", "2", "", recovered("1", ""), withVIPs("192.0.2.1")), Rival, Rival, true},
		"both recovered and replaced":  {director("c", "2", "a", recovered("1", "a")), director("d", "3", "b", recovered("1", "b")), Rival, Rival, true},
		"the same, with other VIPs":    {director("c", "2", "a", recovered("1", "a")), director("d", "3", "b", recovered("1", "b"), withVIPs("192.0.2.9")), Stranger, Stranger, false},
		"a cluster that was rebuilt":   {director("c", "9", "d", whole), director("b", "1", "a"), Rival, Rival, true},
		"a namesake shares one VIP":    {director("c", "9", "d", whole, withVIPs("192.0.2.1")), director("b", "1", "a"), Stranger, Stranger, false},
		"namesakes without VIPs":       {director("c", "9", "d", withVIPs()), director("b", "1", "a", withVIPs()), Stranger, Stranger, false},
		"a clone that started first":   {director("a", "1", "b"), director("a", "1", "b", clone), Copy, Original, true},
	} {
		if is, yields := meets(tc.stays, tc.other); is != tc.is || yields {
			t.Errorf("%s: the first sees %d, want %d; it yields: %t", name, is, tc.is, yields)
		}
		if sees, yields := meets(tc.other, tc.stays); sees != tc.sees || yields != tc.yields {
			t.Errorf("%s: the second sees %d, want %d; it yields: %t", name, sees, tc.sees, yields)
		}
	}
}

// TestHalfOfAFormerClusterBoots: the cluster was built anew, and has since been recovered.
func TestHalfOfAFormerClusterBoots(t *testing.T) {
	survivor, old := director("c", "9", "", recovered("8", ""), withPeer("d")), director("b", "1", "a")
	m := New(lan, false, 0, 0)
	m.Introduce(survivor)
	m.Majority(0, lan)
	if m.Meet(ms, old.Sender, Beacon{Number: 1, State: Claiming, Lease: lan}); m.Suspended(ms) {
		t.Error("the owner yields to a director that does not serve")
	}
	m = New(lan, false, 0, 0)
	m.Introduce(old)
	if m.Meet(ms, survivor.Sender, Beacon{Number: 1, State: Serving, Lease: lan}); !m.Suspended(ms) {
		t.Error("the old half does not yield")
	}
}

func TestPeerThatHasJoinedAgainIsNoOther(t *testing.T) {
	for address, want := range map[string]int{"b": 0, "elsewhere": 1} {
		m := New(lan, false, 0, 0)
		m.Introduce(director("a", "2", "c", recovered("1", "")))
		m.Meet(0, director("b", "1", "a").Sender, Beacon{Number: 1, Lease: lan})
		m.Meet(2*lan, director("c", "2", "a", func(s *Self) { s.Address = address }).Sender, Beacon{Number: 1, Lease: lan})
		if got := m.Others(2 * lan); len(got) != want {
			t.Errorf("with the partner at %s: %+v", address, got)
		}
	}
}

func TestBeaconsOfAnOlderRelease(t *testing.T) {
	for name, tc := range map[string]struct {
		self, other Self
		want        Relation
	}{
		"the partner":           {director("a", "1", "b"), director("b", "1", "a"), Partner},
		"it has recovered":      {director("a", "1", "b"), director("b", "2", "", recovered("1", "")), Successor},
		"it is superseded":      {director("a", "2", "", recovered("1", ""), withPeer("b")), director("b", "1", "a"), Stale},
		"it was replaced":       {director("c", "2", "a", recovered("1", "a")), director("b", "1", "a"), Stale},
		"both have recovered":   {director("a", "2", "", recovered("1", ""), withPeer("b")), director("b", "3", "", recovered("1", "")), Rival},
		"it has this node's id": {director("a", "1", "b"), director("a", "1", "b"), Unproven},
	} {
		olderRelease(&tc.other)
		if got, _ := meets(tc.self, tc.other); got != tc.want {
			t.Errorf("%s: %d, want %d", name, got, tc.want)
		}
	}
}

func TestReplaysAreNoCopies(t *testing.T) {
	now := director("a", "1", "b", func(s *Self) { s.Address, s.Run = "new", twin.Run{ID: 3, Began: 300, Hops: 1} })
	for name, earlier := range map[string]Self{
		"reflected":                  now,
		"from before a move":         director("a", "1", "b"),
		"before the clock went back": director("a", "1", "b", func(s *Self) { s.Address, s.Run.Hops, s.Clock = "new", 1, 900 }),
		"the echo of an earlier run": director("a", "1", "b", func(s *Self) { s.Echo = 2 }),
	} {
		if got, yields := meets(now, earlier); got != Unproven || yields {
			t.Errorf("%s: %d; it yields: %t", name, got, yields)
		}
	}
	if got, _ := meets(now, director("a", "1", "b", func(s *Self) { s.Echo = 3 })); got != Original {
		t.Errorf("an echo of this run: %d", got)
	}
}

func TestOwnerAnnouncesWhenAnotherOwnerEnds(t *testing.T) {
	b := newBench(lan, 0)
	b.Introduce(director("c", "2", "a", recovered("1", "a")))
	b.run(2 * lan)
	b.Meet(b.now, director("b", "1", "a").Sender, Beacon{Number: 1, State: Serving, Lease: lan})
	if b.run(tick); b.Announce() || len(b.Others(b.now)) != 1 || !b.Others(b.now)[0].Serves {
		t.Errorf("while it serves: %+v", b.Others(b.now))
	}
	if b.run(lan) != Serving || !b.Announce() {
		t.Error("it does not announce the VIPs")
	}
	if b.run(listedLeases * lan); len(b.Others(b.now)) != 0 {
		t.Errorf("long after: %+v", b.Others(b.now))
	}
}
