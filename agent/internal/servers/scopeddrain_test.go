package servers

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/nodetest"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/replica"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	shop         ipvs.ScopeText = "10.9.1.0/24"
	earlierLevel                = 6 // of 0.4.0
)

// teams is a cluster whose last member has the given level. The shop has 100 services on the servers 1 to 24, and
// another team has one on the server 25.
type teams struct {
	*nodetest.Node
	inspector Inspector
	machine   *fsm.Machine
	level     int
	services  []ipvs.ServiceKey // of the shop
}

func (c *teams) State() cluster.State {
	state := c.Node.State()
	state.Members[2].Level = c.level
	return state
}

func (c *teams) Propose(_ context.Context, entry []byte) (uint64, []byte, error) {
	index := c.machine.State().Index() + 1
	return index, c.machine.Apply(&raft.Log{Index: index, Data: entry}).([]byte), nil
}

func teamServer(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 8, 0, byte(n)}) }

func newTeams(t *testing.T, level int) *teams {
	c := &teams{Node: nodetest.New(func(string, string, []byte) ([]byte, error) { return []byte("{}"), nil }), machine: fsm.New(nil), level: level}
	c.Elect("d1", "d1")
	c.inspector = NewInspector(c, replica.New(replica.Config{Node: c, Machine: c.machine, Logger: slog.New(slog.DiscardHandler)}), nil)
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
	return c.inspector.DrainServerWithin(t.Context(), ipvs.Drain{Address: teamServer(n), By: "token shop"}, shop.Scope(), c.services)
}

func (c *teams) want(t *testing.T, drains int, raised bool) {
	t.Helper()
	if s := c.machine.State(); len(s.Effective().Drains().List()) != drains || (s.Level() > earlierLevel) != raised {
		t.Fatalf("%v at level %d, want %d", s.Effective().Drains(), s.Level(), drains)
	}
}

func TestATeamsDrainCountsOnce(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	one := ipvs.Drain{Address: teamServer(1), Service: c.services[0], By: "token shop"}
	if _, err := c.inspector.DrainServerWithin(t.Context(), one, shop.Scope(), c.services[:1]); err != nil {
		t.Fatal(err)
	}
	c.want(t, 1, false)
	for n := range 12 {
		if result, err := c.drainAsShop(t, n+1); err != nil || !result.Changed || len(result.Services) != 100 {
			t.Fatalf("server %d: %+v, %v", n+1, result, err)
		}
	}
	if result, err := c.drainAsShop(t, 1); err != nil || result.Changed {
		t.Errorf("again: %+v, %v", result, err)
	}
	c.want(t, 12, true)
}

func TestATeamsDrainsLeaveRoomForAnAdministrator(t *testing.T) {
	c := newTeams(t, earlierLevel)
	for n := range 10 {
		if result, err := c.drainAsShop(t, n+1); err != nil || !strings.Contains(fmt.Sprint(result.Warnings), "older release") {
			t.Fatalf("server %d: %+v, %v", n+1, result, err)
		}
	}
	c.want(t, 1000, false)
	administer := func() error {
		_, err := c.inspector.DrainServer(t.Context(), ipvs.Drain{Address: teamServer(25), By: "root"})
		return err
	}
	if err := administer(); api.KindOf(err) != api.Invalid {
		t.Fatalf("more drains than an older member accepts: %v", err)
	}
	c.level = fsm.MaxLevel
	var fill fsm.DrainServers
	for n := range 1000 {
		fill.Add = append(fill.Add, ipvs.Drain{Address: teamServer(11 + n/100), Service: c.services[n%100], By: "token shop"})
	}
	fill.Limit = teamDrains
	if _, _, err := c.inspector.replica.Propose(t.Context(), fsm.Command{ID: "fill", Request: fill}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.drainAsShop(t, 21); api.KindOf(err) != api.Invalid {
		t.Errorf("a team takes the administrators' room: %v", err)
	}
	if err := administer(); err != nil {
		t.Fatal(err)
	}
	c.want(t, 2001, true)
	if _, err := c.drainAsShop(t, 1); err != nil { // one drain takes the place of 100
		t.Fatal(err)
	}
	c.want(t, 1902, true)
}

func TestATeamTakesANameOnlyIfEveryMemberCanKeepItsMeaning(t *testing.T) {
	c := newTeams(t, earlierLevel)
	add := func(n int, name string) error {
		d := ipvs.DefaultDestination
		d.Addr, d.Name = netip.AddrPortFrom(teamServer(n), 80), name
		_, err := c.inspector.replica.Write(t.Context(), api.Write{
			ID: api.NewID(), Wait: api.WaitNone, Only: shop.Scope(), Granted: shop.Scope(),
			Changes: []ipvs.Change{{Op: ipvs.AddDestination, Key: c.services[0], Destination: &d}},
		})
		return err
	}
	if err := add(31, "web25"); api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "d3 runs an older release") {
		t.Errorf("beside an older member: %v", err)
	}
	c.level = fsm.MaxLevel
	if err := add(30, "web30"); err != nil {
		t.Fatal(err)
	}
	c.want(t, 0, false)
	if err := add(31, "web25"); err != nil || len(c.machine.State().LocalNames()) != 1 {
		t.Errorf("%v, %v", c.machine.State().LocalNames(), err)
	}
}
