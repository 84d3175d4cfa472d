package fsm

import (
	"bytes"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func someGroups() ipvs.Groups {
	return ipvs.Groups{{Name: "edge", VIPs: []netip.Addr{netip.MustParseAddr("192.0.2.6")}, Everywhere: true, ServeOne: true, NoFallback: true}}
}

func TestLevelOfGroups(t *testing.T) {
	for _, r := range []Request{
		Edit{{Op: ipvs.SetGroups, Groups: new(someGroups())}},
		Edit{{Op: ipvs.SetGroups, Groups: &ipvs.Groups{}}},
		Replace{Groups: someGroups()},
		commit{Groups: someGroups()},
	} {
		if r.level() != 4 {
			t.Errorf("%+v: level %d", r, r.level())
		}
	}
	empty := Command{ID: "a", Request: Replace{Groups: ipvs.Groups{}}}
	if entry := encode(t, empty); empty.Level() != 0 || bytes.Contains(entry, []byte("groups")) {
		t.Errorf("no groups: level %d, %s", empty.Level(), entry)
	}
}

func TestGroupsAreKept(t *testing.T) {
	m := machineWith(t, 1, Raise(4))
	check := func(step string, s State, want ipvs.Groups) {
		t.Helper()
		if got := s.Table().Groups(); !got.Equal(want) {
			t.Fatalf("%s: groups %v, want %v", step, got, want)
		}
	}
	doc := largeDocument(1)
	doc.Groups = someGroups()
	staged := entries(t, Command{ID: "staged", Request: Replace(*doc)}, smallest)
	if len(staged) < 2 {
		t.Fatal("the table fits one entry")
	}
	for _, entry := range staged {
		apply(t, m, m.State().Index()+1, entry)
	}
	with := m.State()
	check("staged", with, someGroups())
	without := with
	without.table, _ = with.table.Apply(ipvs.Change{Op: ipvs.SetGroups, Groups: &ipvs.Groups{}})
	if digestFromScratch(with) == digestFromScratch(without) {
		t.Error("the digest ignores groups")
	}

	if r := submit(t, m, edit("remove", ipvs.Change{Op: ipvs.SetGroups, Groups: &ipvs.Groups{}})); r.Difference == nil || !r.Difference.Settings {
		t.Errorf("removed: %+v", r)
	}
	check("removed", m.State(), nil)
	submit(t, m, Command{ID: "back", Request: Rollback{To: with.Revision()}})
	check("rolled back", m.State(), someGroups())

	saved := backupOf(t, m.State(), "id") // holds a snapshot
	for i, r := range m.State().History() {
		if !saved.State.History()[i].Table.Equal(r.Table) {
			t.Errorf("revision %d differs in a snapshot", r.Number)
		}
	}
	check("restored", machineWith(t, 1, Raise(4), saved.Restore(false)).State(), someGroups())
	if backupOf(t, machineWith(t, 1, Raise(4), Replace{Groups: someGroups()}).State(), "id").Empty() {
		t.Error("a backup with a group counts as empty")
	}
}
