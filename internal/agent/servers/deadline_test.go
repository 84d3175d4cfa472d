package servers

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const levelWithoutDeadlines = 8

// deleteWithDelay takes the server 1 out of the shop's first service.
func (c *teams) deleteWithDelay(t *testing.T) (api.WriteResult, error) {
	k := c.services[0]
	return c.inspector.replica.Write(t.Context(), api.Write{ID: api.NewID(), Wait: api.WaitNone, Changes: []ipvs.Change{
		{Op: ipvs.SetService, Key: k, Service: &ipvs.Service{Key: k, NoVIP: true, DeleteDelay: 300}},
		{Op: ipvs.DeleteDestination, Key: k, Address: netip.AddrPortFrom(teamServer(1), 80)},
	}})
}

func TestDeadlinesWaitForOlderMembers(t *testing.T) {
	c := newTeams(t, levelWithoutDeadlines)
	index := c.machine.State().Index()
	_, ofKey := c.deleteWithDelay(t)
	_, ofFlag := c.inspector.DrainServer(t.Context(), ipvs.Drain{Address: teamServer(1), Deadline: ipvs.DeadlineAfter(0)})
	for _, err := range []error{ofKey, ofFlag} {
		if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "d3 runs an older release") {
			t.Errorf("beside an older member: %v", err)
		}
	}
	if c.machine.State().Index() != index {
		t.Error("something was written")
	}
	c.level = fsm.MaxLevel
	result, err := c.deleteWithDelay(t)
	if err != nil || !slices.ContainsFunc(result.Warnings, func(w api.Warning) bool { return strings.Contains(w.Message, "rules out a downgrade") }) {
		t.Errorf("after the upgrade: %+v, %v", result.Warnings, err)
	}
}

func TestADeletedServerIsListedAndEnded(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	if _, err := c.deleteWithDelay(t); err != nil {
		t.Fatal(err)
	}
	listed, _ := c.inspector.Drains(t.Context())
	if len(listed) != 1 || listed[0].Deleted == nil || listed[0].Deleted.Name != "web1" {
		t.Fatalf("listed: %+v", listed)
	}
	e := c.machine.State().Effective()
	if h := slices.Collect(healthOf(e.Merged().Service(c.services[0]), nil, e))[0]; h.State != api.ServerDrained || !h.Deleted || h.Phase != ipvs.PhaseLeaving || h.Deadline.IsZero() {
		t.Errorf("health: %+v", h)
	}
	d := ipvs.Drain{Address: teamServer(1), Service: c.services[0]}
	if _, err := c.inspector.UndrainServer(t.Context(), d.Target()); err == nil || !strings.Contains(err.Error(), "add it to the table") {
		t.Errorf("undrain: %v", err)
	}
	for _, d.Deadline = range []ipvs.Deadline{{}, ipvs.DeadlineAfter(0)} {
		if r, err := c.inspector.DrainServer(t.Context(), d); err != nil || !r.Deleted || r.Ended != d.Deadline.Set || r.Changed != d.Deadline.Set {
			t.Errorf("drain with %+v: %+v, %v", d.Deadline, r, err)
		}
	}
	if listed, _ = c.inspector.Drains(t.Context()); len(listed) > 0 {
		t.Errorf("left: %+v", listed)
	}
}

func TestATeamsDeadlineSurvivesASplitAndAJoin(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	d := ipvs.Drain{Address: teamServer(1), By: "token shop", Deadline: ipvs.DeadlineAfter(300)}
	d.Only = shop
	if _, err := c.drainLimited(t, d); err != nil {
		t.Fatal(err)
	}
	if r, err := c.inspector.DrainServer(t.Context(), ipvs.Drain{Address: d.Address, Service: c.services[1]}); err != nil || r.Deadline.IsZero() {
		t.Fatalf("a plain drain under one with a deadline: %+v, %v", r, err)
	}
	want := slices.Repeat(c.machine.State().Effective().Drains().Countdowns(), len(c.services)-1)
	if _, err := c.inspector.UndrainServers(t.Context(), []ipvs.Target{{Address: d.Address, Service: c.services[0]}}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.drainAsShop(t, 1); err != nil {
		t.Fatal(err)
	}
	if got := c.machine.State().Effective().Drains().Countdowns(); len(got) == 0 || !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestAnUndrainNamesTheFlowsOfABackup(t *testing.T) {
	n := nodetest.New(func(_, method string, _ []byte) ([]byte, error) {
		if method == peers.Census {
			return []byte(`[{"ordinary": {"open": 3}}]`), nil
		}
		return []byte("{}"), nil
	})
	n.Elect("d1", "d1")
	n.Apply(t, `{"services": [{"service": "udp://10.9.0.1:53", "destinations": [{"address": "10.8.0.1:53"}, {"address": "10.8.0.2:53", "backup": true}]}]}`)
	inspector := NewInspector(n, n.Replica, nil)
	d := ipvs.Drain{Address: teamServer(1)}
	if _, err := inspector.DrainServer(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	if r, err := inspector.UndrainServer(t.Context(), d.Target()); err != nil || len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0].Message, "3 UDP flows to 10.8.0.2:53") {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestADrainCoversALiveAndADeletedServer(t *testing.T) {
	c := newTeams(t, fsm.MaxLevel)
	if _, err := c.deleteWithDelay(t); err != nil {
		t.Fatal(err)
	}
	d := ipvs.Drain{Address: teamServer(1), Deadline: ipvs.DeadlineAfter(0)}
	for _, k := range c.services[1:] {
		one := d
		one.Service = k
		if _, err := c.inspector.DrainServer(t.Context(), one); err != nil {
			t.Fatal(err)
		}
	}
	delayEnd := c.machine.State().Effective().Drains().Deleted()[0].Drain().End()
	r, err := c.inspector.DrainServer(t.Context(), ipvs.Drain{Address: d.Address})
	if err != nil || !slices.Equal(r.Services, c.services) || r.Deleted || r.Ended || !r.Deadline.Equal(delayEnd) {
		t.Errorf("while the delay runs: %+v, %v", r, err)
	}
	if r, err = c.inspector.DrainServer(t.Context(), d); err != nil || !slices.Equal(r.Services, c.services) || r.Deleted || !r.Ended {
		t.Errorf("a drain that ends the delay: %+v, %v", r, err)
	}
}
