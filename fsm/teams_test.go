package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const team ipvs.ScopeText = "10.9.0.2/31"

// takeName is a change by team that calls a server as everyKind calls one of another team.
func takeName() Command {
	d := destination(3, 1)
	d.Name = "web9"
	return Command{ID: "name", Only: team.Scope(), Team: team.Scope(), Request: Edit{{Op: ipvs.AddDestination, Key: key(2), Destination: d}}}
}

func drainForTeam() DrainServers {
	return DrainServers{Add: []ipvs.Drain{{Address: destination(1, 1).Addr.Addr(), Only: team}}}
}

func TestTeamsNeedTheirLevel(t *testing.T) {
	for i, c := range []Command{
		takeName(),
		{Request: drainForTeam()},
		{Request: DrainServers{Remove: []ipvs.Target{drainForTeam().Add[0].Target()}}},
		{Request: DrainServers{Add: drains().Add, Limit: ipvs.MaxStoredDrains}},
	} {
		m := machineWith(t, 1, Raise(levelNAT), Edit(everyKind()))
		if result := submit(t, m, c); result.Rejected == nil || !errors.Is(result.Rejected, ErrLevel) {
			t.Errorf("command %d: %v", i, result.Rejected)
		}
	}
}

func TestTeamsAreStored(t *testing.T) {
	m := machineWith(t, 1, Raise(levelTeams), Edit(everyKind()))
	drain := drainForTeam()
	drain.Limit = 2000
	var log, snapshot bytes.Buffer
	for _, c := range []Command{takeName(), {ID: "drain", Request: drain}} {
		fmt.Fprintf(&log, "%s\n", encode(t, c))
		if result := submit(t, m, c); result.Rejected != nil {
			t.Fatal(result.Rejected)
		}
	}
	s := m.State()
	if err := writeSnapshot(&snapshot, s); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "command-v1-teams.json", log.Bytes())
	checkGolden(t, "snapshot-v1-teams.jsonl", snapshot.Bytes())
	checkGolden(t, "digest-teams.txt", fmt.Appendln(nil, digestFromScratch(s)))
	nameless := s
	if nameless.names = nil; digestFromScratch(nameless).Sum == digestFromScratch(s).Sum {
		t.Error("the digest lacks the local names")
	}
	backup := backupOf(t, s, "id")
	restored := machineWith(t, 1, Raise(levelTeams), backup.Restore(false)).State()
	if want := (ipvs.LocalNames{{Name: "web9", Server: true, Only: team}}); backup.State.Level() != levelTeams ||
		!slices.Equal(restored.LocalNames(), want) || !slices.Equal(restored.Effective().Drains().List(), drain.Add) {
		t.Errorf("level %d, names %v, drains %v", backup.State.Level(), restored.LocalNames(), restored.Effective().Drains().List())
	}
}

func TestMoreDrainsThanTheDefaultLimit(t *testing.T) {
	full := DrainServers{}
	changes := Edit{addService(1, "rr")}
	for n := range ipvs.MaxDrains + 2 {
		changes = append(changes, ipvs.Change{Op: ipvs.AddDestination, Key: key(1), Destination: destination(n+1, 1)})
		full.Add = append(full.Add, ipvs.Drain{Address: destination(n+1, 1).Addr.Addr()})
	}
	more := DrainServers{Add: full.Add[ipvs.MaxDrains:]}
	full.Add = full.Add[:ipvs.MaxDrains]
	m := machineWith(t, 1, Raise(levelTeams), changes, full)
	if submit(t, m, Command{Request: more}).Rejected == nil {
		t.Error("a request without a limit has passed the default")
	}
	more.Limit = ipvs.MaxStoredDrains
	for _, r := range []DrainServers{more, {Remove: []ipvs.Target{more.Add[0].Target()}}} { // submit passes through a snapshot
		if result := submit(t, m, Command{Request: r}); result.Rejected != nil {
			t.Fatal(result.Rejected)
		}
	}
	if s := backupOf(t, m.State(), "id").State; s.Level() != levelTeams || len(s.Effective().Drains().List()) != ipvs.MaxDrains+1 {
		t.Errorf("the backup has level %d and %v", s.Level(), s.Effective().Drains())
	}
}
