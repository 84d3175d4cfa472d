package servers

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const shop ipvs.ScopeText = "10.9.1.0/24"

// teams is a cluster whose last member has the given level, which also counts as that of the previous release. The shop has
// 100 services on the servers 1 to 24, and another team has one on the server 25.
type teams struct {
	*nodetest.Node
	inspector Inspector
	machine   *fsm.Machine
	level     int
	meanwhile func()            // runs once, before the next proposal
	catchUp   func()            // runs once, when this node next asks the leader for its index
	services  []ipvs.ServiceKey // of the shop
}

func (c *teams) State() cluster.State {
	state := c.Node.State()
	state.Members[2].Level = c.level
	return state
}

func (c *teams) Propose(_ context.Context, entry []byte) (uint64, []byte, error) {
	if overtake := c.meanwhile; overtake != nil {
		c.meanwhile = nil
		overtake()
	}
	index := c.machine.State().Index() + 1
	return index, c.machine.Apply(&raft.Log{Index: index, Data: entry}).([]byte), nil
}

func (c *teams) ReadIndex(ctx context.Context) (uint64, error) {
	if arrive := c.catchUp; arrive != nil {
		c.catchUp = nil
		arrive()
	}
	return c.Node.ReadIndex(ctx)
}

func teamServer(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 8, 0, byte(n)}) }

func newTeams(t *testing.T, level int) *teams {
	c := &teams{Node: nodetest.New(func(string, string, []byte) ([]byte, error) { return []byte("{}"), nil }), machine: fsm.New(nil), level: level}
	c.Elect("d1", "d1")
	c.inspector = NewInspector(c, replica.New(replica.Config{Node: c, Machine: c.machine, PreviousLevel: level, Logger: slog.New(slog.DiscardHandler)}), nil)
	service := func(address string, first, last int) ipvs.Service {
		s := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort(address)), NoVIP: true}
		for n := first; n <= last; n++ {
			d := ipvs.DefaultDestination
			d.Addr, d.Name = netip.AddrPortFrom(teamServer(n), 80), fmt.Sprint("web", n)
			s.Destinations = append(s.Destinations, d)
		}
		return s
	}
	table := ipvs.Document{Services: []ipvs.Service{service("10.9.2.1:80", 25, 25)}}
	for n := range 100 {
		table.Services = append(table.Services, service(fmt.Sprintf("10.9.1.%d:80", n+1), 1, 24))
		c.services = append(c.services, table.Services[n+1].Key)
	}
	if _, err := c.inspector.replica.Write(t.Context(), api.Write{ID: "table", Wait: api.WaitNone, Replace: &table}); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *teams) drainAsShop(t *testing.T, n int) (api.DrainResult, error) {
	return c.drainLimited(t, ipvs.Drain{Address: teamServer(n), By: "token shop", Only: shop})
}

func (c *teams) drainLimited(t *testing.T, d ipvs.Drain) (api.DrainResult, error) {
	return c.inspector.DrainServers(t.Context(), d, []netip.AddrPort{netip.AddrPortFrom(d.Address, d.Port)}, true)
}

func (c *teams) want(t *testing.T, drains int) {
	t.Helper()
	if have := c.machine.State().Effective().Drains(); len(have.List()) != drains {
		t.Fatalf("%v, want %d", have, drains)
	}
}

func TestATeamsDrainCountsOnce(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	one := ipvs.Drain{Address: teamServer(1), Service: c.services[0], By: "token shop"}
	if _, err := c.drainLimited(t, one); err != nil {
		t.Fatal(err)
	}
	c.want(t, 1)
	for n := range 12 {
		if result, err := c.drainAsShop(t, n+1); err != nil || !result.Changed || len(result.Services) != 100 {
			t.Fatalf("server %d: %+v, %v", n+1, result, err)
		}
	}
	if result, err := c.drainAsShop(t, 1); err != nil || result.Changed {
		t.Errorf("again: %+v, %v", result, err)
	}
	c.want(t, 12)
}

func TestATeamsDrainsLeaveRoomForAnAdministrator(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	c.fill(t, 1)
	c.fill(t, 11)
	if _, err := c.drainAsShop(t, 21); api.KindOf(err) != api.Invalid {
		t.Errorf("a team takes the administrators' room: %v", err)
	}
	if _, err := c.inspector.DrainServer(t.Context(), ipvs.Drain{Address: teamServer(25), By: "root"}); err != nil {
		t.Fatal(err)
	}
	c.want(t, 2001)
	if _, err := c.drainAsShop(t, 1); err != nil { // one drain takes the place of 100
		t.Fatal(err)
	}
	c.want(t, 1902)
}

func (c *teams) propose(t *testing.T, request fsm.Request) {
	t.Helper()
	if _, _, err := c.inspector.replica.Propose(t.Context(), fsm.Command{ID: api.NewID(), Request: request}); err != nil {
		t.Fatal(err)
	}
}

// fill drains ten servers in each of the shop's services, which makes 1,000 drains.
func (c *teams) fill(t *testing.T, first int) {
	fill := fsm.DrainServers{Limit: teamDrains}
	for n := range 1000 {
		fill.Add = append(fill.Add, ipvs.Drain{Address: teamServer(first + n/100), Service: c.services[n%100], By: "token shop"})
	}
	c.propose(t, fill)
}

func addServer(k ipvs.ServiceKey, n int, name string) ipvs.Change {
	d := ipvs.DefaultDestination
	d.Addr, d.Name = netip.AddrPortFrom(teamServer(n), k.Port), name
	return ipvs.Change{Op: ipvs.AddDestination, Key: k, Destination: &d}
}

func TestAChangeThatIsOvertakenKeepsItsTeamAndItsLimit(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	write := func(w api.Write) api.WriteResult {
		w.Wait, w.Only, w.Granted = api.WaitNone, shop.Scope(), shop.Scope()
		result, err := c.inspector.replica.Write(t.Context(), w)
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
	early := api.Write{ID: "early", Changes: []ipvs.Change{addServer(c.services[0], 29, "web29")}}
	// Below the level of teams, 0.8.0 stores a write without its team.
	stored := fsm.Command{ID: early.ID, Only: shop.Scope(), Request: fsm.Edit(early.Changes)}
	c.catchUp = func() { // the retry reaches this node before the entry does
		if _, _, err := c.inspector.replica.Propose(t.Context(), stored); err != nil {
			t.Error(err)
		}
	}
	if result := write(early); !result.Repeated || c.machine.State().Level() != stored.Level() {
		t.Errorf("a retry: %+v, at level %d", result, c.machine.State().Level())
	}
	c.propose(t, fsm.Raise(fsm.MaxLevel))
	if result := write(early); !result.Repeated {
		t.Errorf("a retry after the level has risen: %+v", result)
	}

	other := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.2.1:80"))
	c.meanwhile = func() { c.propose(t, fsm.Edit{addServer(other, 30, "new")}) }
	write(api.Write{ID: "late", Changes: []ipvs.Change{addServer(c.services[0], 31, "new")}})
	if names := c.machine.State().LocalNames(); len(names) != 1 {
		t.Errorf("local names: %v", names)
	}

	c.meanwhile = func() { c.fill(t, 1) }
	if _, err := c.inspector.DrainServer(t.Context(), ipvs.Drain{Address: teamServer(25), By: "root"}); err != nil {
		t.Error(err)
	}
}

func TestAnAdministratorCanUndrainInOneServiceOfALargeScope(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	var more fsm.Edit
	for n := range 1000 {
		k := ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(c.services[0].Addr, uint16(1000+n)))
		more = append(more, ipvs.Change{Op: ipvs.AddService, Key: k, Service: &ipvs.Service{Key: k, NoVIP: true}}, addServer(k, 24, ""))
	}
	c.propose(t, more[:1000])
	c.propose(t, more[1000:])
	if _, err := c.drainAsShop(t, 24); err != nil {
		t.Fatal(err)
	}
	c.fill(t, 1)
	one := ipvs.Target{Address: teamServer(24), Service: c.services[1]}
	if _, err := c.inspector.UndrainServers(t.Context(), []ipvs.Target{one}); api.KindOf(err) != api.Invalid || !strings.Contains(err.Error(), "without naming a service") {
		t.Errorf("a team takes the administrators' room: %v", err)
	}
	if _, err := c.inspector.UndrainServer(t.Context(), one); err != nil {
		t.Fatal(err)
	}
	c.want(t, 1000+1099)
}

func TestTheEndOfADrainForAScopeInItsLastServiceWarns(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	c.propose(t, fsm.Edit{addServer(c.services[0], 30, "")})
	if _, err := c.drainAsShop(t, 30); err != nil {
		t.Fatal(err)
	}
	result, err := c.inspector.UndrainServer(t.Context(), ipvs.Target{Address: teamServer(30), Service: c.services[0]})
	if err != nil || !strings.Contains(fmt.Sprint(result.Warnings), notLater) {
		t.Errorf("%+v, %v", result, err)
	}
	c.want(t, 0)
}

func TestALocalNameFollowsAnEditedList(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	old, _ := ipvs.ParseServiceKey("tcp://10.9.3.1:80,443")
	heir, _ := ipvs.ParseServiceKey("tcp://10.9.3.1:80,443,8443")
	add := func(k ipvs.ServiceKey) []ipvs.Change {
		return []ipvs.Change{{Op: ipvs.AddService, Key: k, Service: &ipvs.Service{Key: k, NoVIP: true}}, addServer(k, 30, "web25")}
	}
	team := ipvs.Scope{{Service: old}}
	if _, err := c.inspector.replica.Write(t.Context(), api.Write{ID: "take", Wait: api.WaitNone, Only: team, Granted: team, Changes: add(old)}); err != nil {
		t.Fatal(err)
	}
	edit := append([]ipvs.Change{{Op: ipvs.DeleteService, Key: old}}, add(heir)...)
	result, err := c.inspector.replica.Write(t.Context(), api.Write{ID: "edit", Wait: api.WaitNone, Changes: edit})
	if names := c.machine.State().LocalNames(); err != nil || len(names) != 1 || string(names[0].Only) != heir.String() || strings.Contains(fmt.Sprint(result.Warnings), "shared-name") {
		t.Errorf("local names %v, warnings %v, %v", names, result.Warnings, err)
	}
}

func deleteServer(k ipvs.ServiceKey, n int) ipvs.Change {
	return ipvs.Change{Op: ipvs.DeleteDestination, Key: k, Address: netip.AddrPortFrom(teamServer(n), k.Port)}
}

func (c *teams) writeAs(t *testing.T, team ipvs.ScopeText, changes ...ipvs.Change) (warnings string) {
	t.Helper()
	result, err := c.inspector.replica.Write(t.Context(), api.Write{ID: api.NewID(), Wait: api.WaitNone, Only: team.Scope(), Granted: team.Scope(), Changes: changes})
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(result.Warnings)
}

func TestUndrainInOneServiceWhileTheServerIsAway(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	if _, err := c.drainAsShop(t, 1); err != nil {
		t.Fatal(err)
	}
	c.writeAs(t, shop, deleteServer(c.services[0], 1), deleteServer(c.services[1], 1))
	if _, err := c.inspector.UndrainServers(t.Context(), []ipvs.Target{{Address: teamServer(1), Service: c.services[0]}}); err != nil {
		t.Fatal(err)
	}
	for i, want := range []bool{false, true, true} {
		if c.machine.State().Effective().Drains().Cover(c.services[i], netip.AddrPortFrom(teamServer(1), 80)) != want {
			t.Errorf("service %d: want drained to be %t", i, want)
		}
	}
}

func TestANameThatPassesToAnotherTeamIsWarnedOf(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	other := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.2.1:80"))
	for i, step := range []struct {
		team    ipvs.ScopeText
		changes []ipvs.Change
		warns   bool
	}{
		{shop, []ipvs.Change{addServer(c.services[0], 31, "web25")}, false},
		{shop, []ipvs.Change{deleteServer(c.services[0], 31)}, false},
		{shop, []ipvs.Change{addServer(c.services[0], 31, "web25")}, false},
		{"", []ipvs.Change{deleteServer(other, 25), addServer(other, 26, "web25")}, false},
		{"", []ipvs.Change{deleteServer(other, 26), addServer(other, 27, "")}, true},
	} {
		if warnings := c.writeAs(t, step.team, step.changes...); strings.Contains(warnings, "passed-name") != step.warns {
			t.Errorf("step %d: %s", i, warnings)
		}
	}
}

func TestUndrainInAnEditedList(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	old, _ := ipvs.ParseServiceKey("tcp://10.9.1.200:80,443")
	heir, _ := ipvs.ParseServiceKey("tcp://10.9.1.200:80,443,8443")
	add := func(k ipvs.ServiceKey) ipvs.Change {
		return ipvs.Change{Op: ipvs.AddService, Key: k, Service: &ipvs.Service{Key: k, NoVIP: true}}
	}
	c.writeAs(t, "", add(old), addServer(old, 30, ""))
	if _, err := c.drainAsShop(t, 30); err != nil {
		t.Fatal(err)
	}
	c.writeAs(t, "", ipvs.Change{Op: ipvs.DeleteService, Key: old}, add(heir), addServer(heir, 30, ""))
	if _, err := c.inspector.UndrainServer(t.Context(), ipvs.Target{Address: teamServer(30), Service: c.services[0]}); api.KindOf(err) != api.NotFound {
		t.Errorf("in a service that never had the server: %v", err)
	}
	if _, err := c.inspector.UndrainServer(t.Context(), ipvs.Target{Address: teamServer(30), Service: heir}); err != nil {
		t.Fatal(err)
	}
	c.want(t, 0)
}

func TestADrainSkipsAServiceThatWasJustDeleted(t *testing.T) {
	for _, ahead := range []time.Duration{0, 300 * time.Millisecond, 5 * time.Second} { // the clock of the node that deletes
		synctest.Test(t, func(t *testing.T) {
			c := newTeams(t, fsm.MaxLevel)
			deletion := fsm.Command{ID: "delete", Time: time.Now().UTC().Add(ahead), Request: fsm.Edit{{Op: ipvs.DeleteService, Key: c.services[0]}}}
			if _, _, err := c.inspector.replica.Propose(t.Context(), deletion); err != nil {
				t.Fatal(err)
			}
			time.Sleep(500 * time.Millisecond)
			if _, err := c.drainAsShop(t, 1); err != nil {
				t.Fatal(err)
			}
			if list, _ := c.inspector.Drains(t.Context()); list[0].Drain.Since.Nanosecond() != 0 {
				t.Errorf("since %v, want whole seconds", list[0].Drain.Since)
			}
			c.writeAs(t, shop, deleteServer(c.services[1], 1))
			if _, err := c.inspector.UndrainServer(t.Context(), ipvs.Target{Address: teamServer(1), Service: c.services[2]}); err != nil {
				t.Fatal(err)
			}
			for i, want := range []bool{false, true, false, true} {
				if c.machine.State().Effective().Drains().Cover(c.services[i], netip.AddrPortFrom(teamServer(1), 80)) != want {
					t.Errorf("%v ahead, service %d: want drained to be %t", ahead, i, want)
				}
			}
		})
	}
}

func TestTheChangeThatRulesOutADowngradeWarns(t *testing.T) {
	want := func(what string, warns bool, warnings any, err error) {
		t.Helper()
		if n := strings.Count(fmt.Sprint(warnings), "no-downgrade"); err != nil || n > 1 || (n == 1) != warns {
			t.Errorf("%s: %v, %v", what, warnings, err)
		}
	}
	c := newTeams(t, levelWithoutDeadlines)
	c.level = fsm.MaxLevel
	for _, first := range []bool{true, false} {
		result, err := c.inspector.DrainServer(t.Context(), ipvs.Drain{Address: teamServer(1), Deadline: ipvs.DeadlineAfter(60)})
		want("a drain", first, result.Warnings, err)
	}
	file, err := replica.NewArchive(c.inspector.replica, "lb", [32]byte{}).Backup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c = newTeams(t, levelWithoutDeadlines)
	c.level = fsm.MaxLevel
	restore, err := replica.NewArchive(c.inspector.replica, "lb", [32]byte{}).PlanRestore(t.Context(), api.Restore{File: file})
	want("the plan of a restore", true, restore.Warnings, err)
}
