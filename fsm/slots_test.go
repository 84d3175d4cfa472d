package fsm

import (
	"bytes"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// owned reads groups such as "a=1,2 b=3": the numbers end the addresses. The group edge is an anycast group.
func owned(text string) (groups ipvs.Groups) {
	for word := range strings.FieldsSeq(text) {
		name, list, _ := strings.Cut(word, "=")
		g := ipvs.Group{Name: name, Everywhere: name == "edge"}
		for n := range strings.SplitSeq(list, ",") {
			g.VIPs = append(g.VIPs, netip.MustParseAddr("10.7.0."+n))
		}
		groups = append(groups, g)
	}
	return groups
}

func regroup(text string) Edit { return Edit{{Op: ipvs.SetGroups, Groups: new(owned(text))}} }

// placed returns a machine with these groups, in which nothing waits.
func placed(t *testing.T, groups string) *Machine {
	m := machineWith(t, 1, Raise(levelOwners), regroup(groups))
	if since := m.State().Slots().Since(); since != 0 {
		submit(t, m, Command{Request: Placed(since)})
	}
	return m
}

// wantSlots compares the slots with a text such as "1:a 2:b waits 3".
func wantSlots(t *testing.T, step string, s State, want string) {
	t.Helper()
	var parts []string
	for id := range s.Slots().InUse().Groups().All() {
		parts = append(parts, fmt.Sprint(id, ":", s.Slots().Name(id)))
	}
	for _, a := range s.Slots().Waiting() {
		parts = append(parts, fmt.Sprint("waits ", a.As4()[3]))
	}
	if got := strings.Join(parts, " "); got != want {
		t.Errorf("%s: %q, want %q", step, got, want)
	}
}

func TestAddressesThatChangeSlotsWait(t *testing.T) {
	for _, tt := range []struct{ before, after, want string }{
		{"", "a=1 b=2", "1:a 2:b waits 1 waits 2"},
		{"b=2", "a=1 b=2", "1:b 2:a waits 1"},
		{"a=1,3 b=2", "a=1 b=2,3", "1:a 2:b waits 3"},
		{"a=1 b=2", "a=2 b=1", "1:a 2:b waits 1 waits 2"},
		{"a=1", "", "waits 1"},
		{"a=1", "edge=1", "waits 1"},
		{"edge=1", "a=1", "1:a waits 1"},
		{"a=1", "a=1 edge=2", "1:a"},
		{"a=1 b=2", "b=2 z=1", "1:z 2:b"},       // renamed
		{"a=1,2", "y=2 z=1", "1:y 2:z waits 1"}, // split
		{"a=1", "z=2", "2:z waits 1 waits 2"},   // a lease of a may still be held
	} {
		doc := largeDocument(1)
		doc.Groups = owned(tt.after)
		backup := backupOf(t, machineWith(t, 1, Raise(levelOwners), Replace(*doc)).State(), "id")
		for _, r := range []Request{regroup(tt.after), Replace{Groups: doc.Groups}, Replace(*doc), backup.Restore(false)} {
			m := placed(t, tt.before)
			for _, entry := range entries(t, Command{ID: "x", Request: r}, smallParts) {
				apply(t, m, m.State().Index()+1, entry)
			}
			wantSlots(t, fmt.Sprintf("%s to %s by %T", tt.before, tt.after, r), m.State(), tt.want)
		}
	}
}

func TestTheLastSlotIsReused(t *testing.T) {
	var others string
	for n := 1; n < ipvs.MaxOwnedGroups; n++ {
		others += fmt.Sprintf("g%d=%d ", n, n)
	}
	m := placed(t, others+"y=100")
	submit(t, m, Command{Request: regroup(others + "z=101")})
	if s := m.State().Slots(); s.Name(32) != "z" || s.Usable().Has(32) || len(s.Waiting()) != 2 {
		t.Errorf("slot 32 has %q, and %v wait", s.Name(32), s.Waiting())
	}
}

func TestTheEndOfAWait(t *testing.T) {
	m := placed(t, "a=1,3 b=2") // submit passes through a snapshot at each step
	former := m.State().Revision()
	submit(t, m, Command{Request: regroup("a=1 b=2,3"), Confirm: 60})
	first := m.State().Slots().Since()
	submit(t, m, Command{Request: Rollback{To: former, Unconfirmed: true}})
	submit(t, m, Command{Request: Placed(first)})
	wantSlots(t, "a late confirmation", m.State(), "1:a 2:b waits 3")

	waiting := m.State()
	preferring := regroup("a=1,3 b=2")
	(*preferring[0].Groups)[0].Prefer = []string{"d1"}
	if apply(t, m, waiting.Index()+1, encode(t, Command{ID: "prefer", Request: preferring})); m.State().Slots() != waiting.Slots() {
		t.Error("prefer has changed the slots")
	}
	before := m.State()
	end := &raft.Log{Index: before.Index() + 1, Data: encode(t, Command{ID: "placed", Request: Placed(waiting.Slots().Since())})}
	if err := m.ReadAhead(end.Index, func(_ uint64, to *raft.Log) error { *to = *end; return nil }); err != nil {
		t.Fatal(err)
	}
	wantSlots(t, "read ahead", m.Newest(), "1:a 2:b")
	wantSlots(t, "not committed", m.State(), "1:a 2:b waits 3")
	m.Apply(end)
	if after := m.State(); after.Revision() != before.Revision() || digestFromScratch(after).Sum == digestFromScratch(before).Sum {
		t.Error("the end of a wait must change the digest, but not the revision")
	}
	submit(t, m, Command{Request: regroup("")})
	if submit(t, m, Command{Request: Placed(m.State().Slots().Since())}); m.State().Slots() != nil {
		t.Error("slots remain without groups")
	}
}

func TestWaitingAddressesAreLimited(t *testing.T) {
	m := placed(t, "")
	fill := func(n byte) Result {
		g := ipvs.Group{Name: "a"}
		for a := netip.AddrFrom4([4]byte{10, n, 0, 1}); len(g.VIPs) < ipvs.MaxGroupVIPs; a = a.Next() {
			g.VIPs = append(g.VIPs, a)
		}
		return apply(t, m, m.State().Index()+1, encode(t, Command{ID: fmt.Sprint(n), Request: Replace{Groups: ipvs.Groups{g}}}))
	}
	for n := range byte(4) {
		fill(n)
	}
	if r := fill(4); r.Rejected == nil || len(m.State().Slots().Waiting()) != maxWaiting {
		t.Errorf("beyond the limit: %+v, and %d wait", r, len(m.State().Slots().Waiting()))
	}
}

func TestOnlyOwnersNeedTheirLevel(t *testing.T) {
	for _, r := range []Request{regroup("a=1"), Replace{Groups: owned("a=1")}, commit{Groups: owned("a=1")}, Placed(1)} {
		if r.level() != 5 {
			t.Errorf("%+v: level %d", r, r.level())
		}
	}
	m := placed(t, "edge=1")
	submit(t, m, Command{Request: regroup("a=1")})
	submit(t, m, Command{Request: regroup("")})
	if b := backupOf(t, m.State(), "id"); b.Restore(false).level() != 5 || b.State.Slots() != nil {
		t.Error("a backup with such a group in its history must need level 5, and have no wait")
	}
}

func TestGoldenSlots(t *testing.T) {
	m := placed(t, "b=2")
	change := regroup("a=1 b=2 edge=3")
	a := &(*change[0].Groups)[0]
	a.Prefer, a.Failback = []string{"d2", "d1"}, 30e9
	a.Add(ipvs.VIP{Prefix: netip.MustParsePrefix("10.1.0.2/24"), Network: "inside"})
	submit(t, m, Command{Request: change})
	var written bytes.Buffer
	if err := writeSnapshot(&written, m.State()); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "snapshot-v1-slots.jsonl", written.Bytes())
	checkGolden(t, "command-v1-placed.json", append(encode(t, Command{ID: "placed", Request: Placed(7)}), '\n'))
}
