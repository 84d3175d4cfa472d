package connsync

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync/livesync"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

const threeGroups = `
groups: {a: {vips: [10.9.0.101]}, b: {vips: [10.9.0.102]}, c: {vips: [10.9.0.103]}}
services: [{service: "tcp://10.9.0.101:80"}]
`

// ownersNode is d1 in a cluster whose groups have these owners.
type ownersNode struct {
	*nodetest.Node
	owners map[string]string
	votes  bool
}

func (n *ownersNode) State() cluster.State {
	s := n.Node.State()
	s.Members[0].Voter = n.votes
	for name, owner := range n.owners {
		id, _ := n.Replica.State().Slots().Named(name)
		s.Groups = append(s.Groups, cluster.GroupState{Slot: id, Name: name, Owner: owner})
	}
	return s
}

// syncOf returns the Sync of d1, which has the leases of its groups.
func syncOf(t *testing.T, table string, owners map[string]string) (*Sync, *ownersNode) {
	t.Helper()
	n, leases := &ownersNode{nodetest.New(nil), owners, true}, &role.Current{}
	n.Elect("d1", "d1")
	n.Apply(t, table)
	for name, owner := range owners {
		if id, _ := n.Replica.State().Slots().Named(name); owner == "d1" {
			leases.SetLease(id, boottime.Now()+time.Hour)
		}
	}
	s := &Sync{node: n, replica: n.Replica, role: leases, receiver: livesync.NewReceiver(nil, nil, nil)}
	s.translations = s.newTranslations()
	return s, n
}

func TestWhoTellsConnections(t *testing.T) {
	s, n := syncOf(t, threeGroups, map[string]string{"a": "d1", "b": "d2", "c": ""})
	for votes, want := range map[bool]string{true: "100 101 103", false: "100 101"} {
		n.votes = votes
		told := slices.DeleteFunc(strings.Fields("100 101 102 103"), func(last string) bool {
			return !s.owners(n.State()).tells(netip.MustParseAddr("10.9.0." + last))
		})
		if got := strings.Join(told, " "); got != want {
			t.Errorf("voter %t: tells %s, want %s", votes, got, want)
		}
	}
	if s.servedElsewhere(netip.MustParseAddr("10.9.0.101")) || !s.servedElsewhere(netip.MustParseAddr("10.9.0.102")) {
		t.Error("only the second address is served elsewhere")
	}
}

// TestLoneOwnerMissesNothing: without a leader, a director stays warm only while nobody unheard can have a group.
func TestLoneOwnerMissesNothing(t *testing.T) {
	for third, want := range map[string]bool{"d1": true, "d2": false, "": false} {
		if s, _ := syncOf(t, threeGroups, map[string]string{"a": "d1", "b": "d1", "c": third}); s.hearsOwners() != want {
			t.Errorf("%q owns the third group: hears all owners: %t", third, !want)
		}
	}
}

func TestOnlyMovingSlotsAreHandedOver(t *testing.T) {
	s, _ := syncOf(t, "services: []\ngroups: {a: {vips: [10.9.0.101]}, b: {vips: [10.9.0.102]}, edge: {vips: [10.9.0.103], everywhere: true}}", nil)
	state := s.replica.State()
	for group, want := range map[string]string{"default": "10.9.0.100:80 0.0.0.7:0", "b": "10.9.0.102:80 0.0.0.7:0"} {
		id, _ := state.Slots().Named(group)
		given := slices.DeleteFunc(strings.Fields("10.9.0.100:80 10.9.0.101:80 10.9.0.102:80 10.9.0.103:80 0.0.0.7:0 "+ipvs.NudgeAddress.String()), func(to string) bool {
			c := conns.Connection{Virtual: netip.MustParseAddrPort(to)}
			if c.Virtual.Port() != 0 { // otherwise the template of a mark
				c.Protocol = uint8(ipvs.TCP)
			}
			return !inSlots(state.Table(), state.Slots(), slot.Of(id))(&c)
		})
		if got := strings.Join(given, " "); got != want {
			t.Errorf("%s: %s, want %s", group, got, want)
		}
	}
}

func TestHandOversAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h heirs
		var mu sync.Mutex
		var given []slot.Set
		slow := make(chan struct{})
		for id := range slot.ID(slot.Count) {
			go h.handOver(t.Context(), id, "d2", func(slots slot.Set) bool {
				mu.Lock()
				given = append(given, slots)
				mu.Unlock()
				<-slow
				return true
			})
			synctest.Wait()
		}
		if !h.handOver(t.Context(), 1, "d3", func(slots slot.Set) bool { return slots == slot.Of(1) }) {
			t.Error("another heir gets other slots than its own")
		}
		close(slow)
		if synctest.Wait(); len(given) != 3 || given[2] != 1<<slot.Count-1 || len(h.byID) != 0 {
			t.Errorf("handed over %x, want all slots in the third time; %d heirs are left", given, len(h.byID))
		}
	})
}

func TestWarmthNeedsEachOwner(t *testing.T) {
	anycast, owner := partner{id: "a", linked: true, serves: true}, partner{id: "b", owns: slot.Of(1)}
	w := warmth{began: time.Minute}
	next := func(want string, partners ...partner) {
		t.Helper()
		if got := w.step(w.began+linkTime, partners); got != want || w.eligible != (want == "") {
			t.Fatalf("compares with %q, want %q; warm: %t", got, want, w.eligible)
		}
		w.note(want, true, false)
	}
	next("a", anycast, owner)
	next("b", anycast, owner) // although it has no link
	anycast.owns = slot.Of(1) // the group has moved during that comparison
	next("a", anycast)
	w.covered = slot.Of(1)
	next("c", anycast, partner{id: "c", linked: true, mayTell: true}, partner{id: "d", linked: true})
	next("", anycast, partner{id: "d", linked: true})
	if after([]partner{anycast, owner}, "a") != "b" {
		t.Error("the later comparisons leave out an owner without a link")
	}
}

// TestWhenADirectorGoesCold calls Warm for a few seconds in each state. No comparison ends meanwhile.
func TestWhenADirectorGoesCold(t *testing.T) {
	well := touch{leader: true, needed: true, daemon: true}
	but := func(change func(*touch)) touch { t := well; change(&t); return t }
	for name, tt := range map[string]struct {
		knew    bool // all connections, when the groups appeared
		touches []touch
		want    bool
	}{
		"the first groups":            {true, []touch{well}, true},
		"the first anycast groups":    {true, []touch{but(func(t *touch) { t.anycast = true })}, false},
		"a restart":                   {false, []touch{well}, false},
		"a restart without sync":      {false, []touch{{}}, true},
		"the first services":          {false, []touch{{leader: true}, well}, true},
		"no leader, but all owners":   {true, []touch{well, but(func(t *touch) { t.leader, t.owners = false, true }), well}, true},
		"cut off":                     {true, []touch{well, but(func(t *touch) { t.leader = false }), well}, false},
		"no backup daemon for a time": {true, []touch{well, but(func(t *touch) { t.daemon = false }), well}, false},
	} {
		var m mesh
		now, warm := time.Hour, false
		if tt.knew {
			m.whole = now
		}
		for _, touch := range tt.touches {
			for end := now + 2*maxGap; now < end; now += PollInterval {
				warm, _ = m.warm(now, touch)
			}
		}
		if warm != tt.want {
			t.Errorf("%s: warm: %t", name, warm)
		}
	}
}

func TestKnowledgeOfGroups(t *testing.T) {
	s, _ := syncOf(t, threeGroups, map[string]string{"a": "d1", "b": "d2", "c": "d3"})
	const now = time.Hour
	b, _ := s.replica.State().Slots().Named("b")
	c, _ := s.replica.State().Slots().Named("c")
	s.mesh.prove(slot.Of(b), now-time.Second)
	for _, tt := range []struct {
		age          time.Duration // of the proof for c
		known, fault bool
	}{{2 * time.Second, true, false}, {time.Minute, false, false}, {unprovenAfter, false, true}, {now, false, true}} {
		for _, active := range []bool{false, true} { // no service needs an active director
			s.mesh.prove(slot.Of(c), now-tt.age)
			f := knowledge{now: now, active: active, table: s.replica.State().Table(), daemon: true, partners: 2, merged: conns.Status{Pause: 2 * time.Second}}
			f.group, f.proven = s.oldestProof()
			if problem, _ := f.problem(); f.known() != tt.known || (f.fault() != nil) != tt.fault || !tt.known && !strings.Contains(problem, "group c") {
				t.Errorf("%+v, active %t: known %t, %q, %v", tt, active, f.known(), problem, f.fault())
			}
		}
	}
}
