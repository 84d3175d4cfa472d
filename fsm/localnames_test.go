package fsm

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// naming is a cluster in which team n has the service n. Team 1 had a server web1 before team 2.
type naming struct {
	*Machine
	t      *testing.T
	shared uint64 // the revision in which both have one
}

func newNaming(t *testing.T) *naming {
	c := &naming{Machine: machineWith(t, 1, Raise(levelTeams), Edit{addService(1, "rr"), addService(2, "rr"), addService(3, "rr")}), t: t}
	c.as(1, Command{Request: addWeb1(1, 1)})
	c.as(2, Command{Request: addWeb1(2, 2)})
	c.shared = c.State().Revision()
	return c
}

func addWeb1(team, server int) Edit {
	d := destination(server, 1)
	d.Name = "web1"
	return Edit{{Op: ipvs.AddDestination, Key: key(team), Destination: d}}
}

func deleteWeb1(team int) Edit {
	return Edit{{Op: ipvs.DeleteDestination, Key: key(team), Address: destination(team, 1).Addr}}
}

// as submits a command of a team. Team 0 is root.
func (c *naming) as(team int, command Command) {
	c.t.Helper()
	if team != 0 {
		command.Only = ipvs.Scope{{Prefix: netip.PrefixFrom(key(team).Addr, 32)}}
		command.Team = command.Only
	}
	if result := submit(c.t, c.Machine, command); result.Rejected != nil {
		c.t.Fatal(result.Rejected)
	}
}

// web1Of returns the servers that root means by web1.
func web1Of(s State) string {
	var servers []string
	for _, b := range s.LocalNames().Meant("web1", s.Table().Bearers("web1", true), nil) {
		servers = append(servers, fmt.Sprint(b.Server.Addr().As4()[3]))
	}
	return strings.Join(servers, " ")
}

func TestARollbackRestoresTheMeaningOfAName(t *testing.T) {
	type step struct {
		team int
		edit Edit
	}
	for name, tc := range map[string]struct {
		steps []step
		by    int
		want  string
	}{
		"the first team returns":         {[]step{{1, deleteWeb1(1)}}, 1, "1"},
		"root brings the first back":     {[]step{{1, deleteWeb1(1)}}, 0, "1"},
		"the second team returns":        {[]step{{2, deleteWeb1(2)}}, 2, "1"},
		"root brings the second back":    {[]step{{2, deleteWeb1(2)}}, 0, "1"},
		"root undoes a change of places": {[]step{{1, deleteWeb1(1)}, {1, addWeb1(1, 4)}}, 0, "1"},
		"a third team has joined":        {[]step{{1, deleteWeb1(1)}, {3, addWeb1(3, 3)}}, 1, "1"},
		"the name has passed to a third": {[]step{{1, deleteWeb1(1)}, {2, deleteWeb1(2)}, {3, addWeb1(3, 3)}}, 1, "3"},
		"the second finds a third":       {[]step{{1, deleteWeb1(1)}, {2, deleteWeb1(2)}, {3, addWeb1(3, 3)}}, 2, "3"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newNaming(t)
			for _, s := range tc.steps {
				c.as(s.team, Command{Request: s.edit})
			}
			c.as(tc.by, Command{Request: Rollback{To: c.shared}})
			if have := web1Of(c.State()); have != tc.want {
				t.Errorf("web1 means %s, want %s; local names: %v", have, tc.want, c.State().LocalNames())
			}
		})
	}
}

func TestAnUnconfirmedChangeLeavesTheMeaningOfAName(t *testing.T) {
	c := newNaming(t)
	c.as(1, Command{Request: deleteWeb1(1), Confirm: 60})
	if have := web1Of(backupOf(t, c.State(), "id").State); have != "1" {
		t.Errorf("in the backup, web1 means %s", have)
	}
	c.as(0, Command{Request: Rollback{To: c.shared, Unconfirmed: true}})
	if have := web1Of(c.State()); have != "1" {
		t.Errorf("after the automatic rollback, web1 means %s", have)
	}
}

func TestTheMeaningOfANameOutlastsARestore(t *testing.T) {
	c := newNaming(t)
	c.as(1, Command{Request: deleteWeb1(1)})
	backup := backupOf(t, c.State(), "id") // only its history has a local name
	rebuilt := &naming{Machine: machineWith(t, 1, Raise(levelTeams), backup.Restore(false), Rollback{To: c.shared}), t: t}
	if have := web1Of(rebuilt.State()); have != "1" || backup.State.Level() != levelTeams {
		t.Errorf("in the history of a backup of level %d, web1 means %s", backup.State.Level(), have)
	}
	before := rebuilt.State().Revision()
	rebuilt.as(0, Command{Request: backup.Restore(false)})
	rebuilt.as(0, Command{Request: Rollback{To: before}})
	if have := web1Of(rebuilt.State()); have != "1" {
		t.Errorf("after a restore was undone, web1 means %s", have)
	}
}
