package replica_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A busyCluster has the same number of connections to each destination in its effective table.
type busyCluster struct {
	*nodetest.Node
	open     uint64
	sockets  uint64
	err      error
	requests atomic.Int32
}

func newBusyCluster(t *testing.T, table string) *busyCluster {
	c := &busyCluster{open: 4}
	c.Node = nodetest.New(func(_, method string, body []byte) ([]byte, error) {
		if method == peers.Sockets {
			return json.Marshal([]census.Counts{{Ordinary: api.Connections{Open: c.sockets}}})
		}
		if method != peers.Census {
			return []byte("{}"), nil
		}
		c.requests.Add(1)
		var targets []ipvs.Target
		if err := json.Unmarshal(body, &targets); err != nil || c.err != nil {
			return nil, c.err
		}
		counts := make([]census.Counts, len(targets))
		for i, target := range targets {
			if len(c.Replica.State().Effective().Table().Covered(target)) > 0 {
				counts[i].Ordinary.Open = c.open
			}
		}
		return json.Marshal(counts)
	})
	c.Elect("d1", "d1")
	c.Apply(t, table)
	return c
}

// replace returns what the plan and the answer both say about connections.
func (c *busyCluster) replace(t *testing.T, table string) string {
	t.Helper()
	doc, err := configs.ParseTable([]byte(table), "table")
	if err != nil {
		t.Fatal(err)
	}
	plan, err := c.Replica.Plan(t.Context(), api.Proposal{Replace: &doc})
	planned := broken(t, plan.Warnings, err)
	written, err := c.Replica.Write(t.Context(), api.Write{ID: api.NewID(), Replace: &doc, Wait: api.WaitNone, AllowDeletes: new(10)})
	if answered := broken(t, written.Warnings, err); answered != planned || !written.Changed {
		t.Errorf("planned %q, but got %+v", planned, written)
	}
	return planned
}

func broken(t *testing.T, warnings []api.Warning, err error) string {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	var texts []string
	for _, w := range warnings {
		if w.Code == impact.BreaksConnections {
			texts = append(texts, w.Message)
		}
	}
	return strings.Join(texts, "\n")
}

func oneService(key, settings string) string {
	return fmt.Sprintf("services: [{service: '%s', %s}]", key, settings)
}

const (
	busyWeb    = "tcp://10.9.0.100:80"
	oneServer  = "destinations: [10.8.0.21]"
	twoServers = "destinations: [10.8.0.21, 10.8.0.22]"
)

func TestBreaksOfEachEdit(t *testing.T) {
	const dns, checked = "udp://10.9.0.100:53", "checks: {up: {tcp: {}}}\n"
	web := oneService(busyWeb, twoServers)
	snat := func(sources string) string { return oneService(busyWeb, twoServers+", snat: "+sources) }
	list := oneService("tcp+udp://10.9.0.100:80,90-99", twoServers)
	for name, tt := range map[string]struct{ table, old, next, want string }{
		"a server":      {web, twoServers, oneServer, "deleting a server breaks 4 open connections to 10.8.0.22:80 in tcp://10.9.0.100:80; to spare them, drain"},
		"two servers":   {web, twoServers, "destinations: []", "8 open connections to 10.8.0.21:80 in tcp://10.9.0.100:80 (4)"},
		"IPv6":          {oneService("tcp://[fd00::1]:80", "destinations: ['[fd00::21]:80']"), "::21", "::22", "4 open connections to [fd00::21]:80 in"},
		"a service":     {web, ":80", ":81", "deleting a service breaks 8 open connections to tcp://10.9.0.100:80;"},
		"UDP":           {oneService(dns, twoServers), twoServers, oneServer, "4 UDP flows to 10.8.0.22:53 in udp://10.9.0.100:53; a flow moves to another server"},
		"a UDP backup":  {checked + oneService(dns, twoServers+", checks: [up]"), "10.8.0.22", "{address: 10.8.0.22, backup: true}", "backup from the kernels breaks 4 UDP flows"},
		"a TCP backup":  {checked + oneService(busyWeb, twoServers+", checks: [up]"), "10.8.0.22", "{address: 10.8.0.22, backup: true}", ""},
		"when_down":     {checked + oneService(busyWeb, "checks: [up], destinations: [10.8.0.21, {address: 10.8.0.22, backup: true}]"), "[up]", "[up], health: {when_down: remove}", "kernels breaks 4 open"},
		"clients stay":  {checked + oneService(busyWeb, "checks: [up], persistence: {timeout: 1h}, destinations: [10.8.0.21, {address: 10.8.0.22, backup: true}]"), "services", "persistent_clients: stay\nservices", "which breaks 4 open connections to 10.8.0.22:80"},
		"probes":        {"checks: {up: {tcp: {}, through: service}}\n" + oneService(busyWeb, twoServers+", checks: [up]"), ", through: service", "", ""},
		"forward":       {web, "10.8.0.22", "{address: 10.8.0.22, forward: masq}", "4 open connections to 10.8.0.22:80 in tcp://10.9.0.100:80 at a later failover"},
		"a tunnel":      {oneService(busyWeb, "destinations: [{address: 10.8.0.21, forward: tunnel}]"), "tunnel", "tunnel, tunnel: {type: gre}", "changing a tunnel breaks 4"},
		"weight 0":      {web, "10.8.0.22", "{address: 10.8.0.22, weight: 0}", ""},
		"a new server":  {web, "10.8.0.21", "10.8.0.20, 10.8.0.21", ""},
		"snat comes":    {web, twoServers, twoServers + ", snat: auto", "changing snat may break 8"},
		"snat goes":     {snat("auto"), ", snat: auto", "", "changing snat may break 8"},
		"other snat":    {snat("[10.9.0.101]"), ".101", ".102", "changing snat may break 8"},
		"source stays":  {snat("auto"), "auto", "[10.9.0.101]", ""},
		"larger pool":   {snat("[10.9.0.101]"), ".101", ".101, 10.9.0.102", ""},
		"smaller pool":  {snat("[10.9.0.101, 10.9.0.102]"), ", 10.9.0.102", "", "from snat may break up to 8"},
		"more ports":    {list, "90-99", "85-100", ""},
		"fewer ports":   {list, "90-99", "90-94,96-99", "from a list may break up to 8 open connections or UDP flows"},
		"one protocol":  {list, "tcp+udp", "tcp", "from a list may break"},
		"edited list":   {list, "99', " + twoServers, "100', " + oneServer, "deleting a server breaks up to 4"},
		"becomes list":  {web, ":80", ":80,443", "deleting a service breaks 8"},
		"its VIP":       {"vips: [10.9.0.100, 10.9.0.101]\n" + web, "10.9.0.100, ", "", "removing a VIP breaks 8"},
		"vip: false":    {web, twoServers, twoServers + ", vip: false", "removing a VIP breaks 8"},
		"another VIP":   {"vips: [10.9.0.100, 10.9.0.101]\n" + web, ", 10.9.0.101", "", ""},
		"a mark's VIP":  {"vips: [10.9.0.100, 10.9.0.101]\n" + oneService("fwmark://7", twoServers), ", 10.9.0.101", "", "if the firewall mark covers"},
		"sync disabled": {web, "services", "sync: {enabled: false}\nservices", "disabling sync may break 8"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newBusyCluster(t, tt.table)
			got := c.replace(t, strings.Replace(tt.table, tt.old, tt.next, 1))
			if !strings.Contains(got, tt.want) || strings.Contains(got, "\n") {
				t.Errorf("got %q, want one warning with %q", got, tt.want)
			}
			if tt.want == "" && (got != "" || c.requests.Load() > 0) {
				t.Errorf("%q after %d requests, although nothing breaks", got, c.requests.Load())
			}
		})
	}
}

func TestBreaksOfIdleAndUncountedServers(t *testing.T) {
	c := newBusyCluster(t, oneService(busyWeb, twoServers))
	c.open = 0
	if got := c.replace(t, oneService(busyWeb, oneServer)); got != "" {
		t.Errorf("an idle server: %s", got)
	}
	c.err = io.EOF
	if got := c.replace(t, "services: []"); !strings.Contains(got, "any open connections to tcp://10.9.0.100:80; their number is unknown (d1: EOF)") {
		t.Errorf("a silent owner: %s", got)
	}
}

func TestBreaksOfOwnPrograms(t *testing.T) {
	c := newBusyCluster(t, "vips: [10.9.0.100, 10.9.0.101]\nservices: []")
	c.sockets = 1
	if got := c.replace(t, "vips: [10.9.0.100]\nservices: []"); !strings.Contains(got, "1 open connection to a director's own programs at 10.9.0.101;") {
		t.Errorf("got %q", got)
	}
}

func TestBreaksWithADeleteDelay(t *testing.T) {
	const delay = ", delete_delay: 5m"
	for next, want := range map[string]string{
		"services: []": "deleting a service breaks 8",
		oneService(busyWeb, oneServer+", scheduler: dh"): "before its delete_delay has ended breaks 4",
	} {
		c := newBusyCluster(t, oneService(busyWeb, twoServers+delay))
		if got := c.replace(t, oneService(busyWeb, oneServer+delay)); got != "" || c.requests.Load() > 0 {
			t.Errorf("a delayed deletion: %q after %d requests", got, c.requests.Load())
		}
		if got := c.replace(t, next); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestBreaksOfADeadlineWithinAScope(t *testing.T) {
	c := newBusyCluster(t, `services:
- {service: "udp://10.9.0.100:53", scheduler: sh, destinations: [10.8.0.21, 10.8.0.22]}
- {service: "udp://10.9.0.200:53", scheduler: sh, destinations: [10.8.0.21, 10.8.0.22]}`)
	for deadline, want := range map[ipvs.Deadline][]string{
		{}:                      nil,
		ipvs.DeadlineAfter(300): {"sh reshuffles"},
		ipvs.DeadlineAfter(0): {"sh reshuffles", "deadline of a drain breaks 4 UDP flows to 10.8.0.21:53 in udp://10.9.0.100:53; a flow moves to another server, if one is left, " +
			"and may lose the packets that are on their way; to spare them, drain with a later deadline, or with none, but a flow that keeps sending outlasts any deadline"},
	} {
		plan, err := c.Replica.Plan(t.Context(), api.Proposal{
			Drain:   &ipvs.Drain{Address: netip.MustParseAddr("10.8.0.21"), Deadline: deadline},
			Granted: ipvs.ScopeText("10.9.0.100/32").Scope(),
		})
		if err != nil || len(plan.Warnings) != len(want) {
			t.Fatalf("%v: %v, %v", deadline, plan.Warnings, err)
		}
		for i, w := range plan.Warnings {
			if !strings.Contains(w.Message, want[i]) || strings.Contains(w.Message, "10.9.0.200") {
				t.Errorf("%v: %s", deadline, w.Message)
			}
		}
	}
}

func TestADeletedServerSharesItsPort(t *testing.T) {
	const masq = "delete_delay: 5m, destinations: [{address: '10.8.0.21:80', forward: masq}]"
	c := newBusyCluster(t, oneService(busyWeb, masq))
	before := c.Replica.State()
	after := c.Apply(t, "services: [{service: '"+busyWeb+"'}, {service: 'tcp://10.9.0.100:81', "+masq+"}]")
	if got := fmt.Sprint(impact.Of(before, after).Warnings); !strings.Contains(got, impact.SharedPort) {
		t.Error(got)
	}
}

func TestBreaksAreBounded(t *testing.T) {
	var servers []string
	for i := range 2100 {
		servers = append(servers, fmt.Sprintf("10.8.%d.%d", i/100, 1+i%100))
	}
	c := newBusyCluster(t, oneService(busyWeb, "destinations: ["+strings.Join(servers, ", ")+"]"))
	got := c.replace(t, oneService(busyWeb, "destinations: []"))
	if len(got) > 1000 || !strings.Contains(got, "8000 open") || !strings.Contains(got, "2100 destinations, of which only 2000 were examined") {
		t.Error(got)
	}
}

func TestBreaksOfRollbackAndRestore(t *testing.T) {
	c, ctx := newBusyCluster(t, oneService(busyWeb, oneServer)), t.Context()
	first := c.Replica.State().Revision()
	archive := replica.NewArchive(c.Replica, "test", [32]byte{})
	file, err := archive.Backup(ctx)
	if err != nil {
		t.Fatal(err)
	}
	expect := func(warnings []api.Warning, err error) {
		t.Helper()
		if got := broken(t, warnings, err); !strings.Contains(got, "4 open connections to 10.8.0.22:80") {
			t.Errorf("got %q", got)
		}
	}
	c.Apply(t, oneService(busyWeb, twoServers))
	plan, err := c.Replica.Plan(ctx, api.Proposal{Rollback: &first})
	expect(plan.Warnings, err)
	written, err := c.Replica.Write(ctx, api.Write{ID: "rollback", Rollback: &first, Wait: api.WaitNone})
	expect(written.Warnings, err)

	c.Apply(t, oneService(busyWeb, twoServers))
	restore, err := archive.PlanRestore(ctx, api.Restore{File: file})
	expect(restore.Warnings, err)
	written, err = archive.Restore(ctx, api.Write{ID: "restore", Wait: api.WaitNone}, api.Restore{File: file})
	expect(written.Warnings, err)
}
