package cli

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/report"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// synced returns a cluster whose standbys know all connections.
func synced() api.Status {
	master := ipvs.Daemon{State: ipvs.Master, Interface: "eth0", SyncID: 7, Group: netip.MustParseAddr("224.0.0.81"), Port: 8848}
	backup := master
	backup.State = ipvs.Backup
	return api.Status{Cluster: "lb", Nodes: []api.NodeStatus{
		{
			Name: "d1", Role: api.RoleDirector, State: api.StateActive, SyncDaemons: []ipvs.Daemon{master},
			Connections: &api.ConnectionStatus{Entries: 50_000, Buckets: 4096, Known: true},
			SyncPaths: []api.SyncPath{
				{Node: "d2", Transport: "multicast", DelayMS: 52}, {Node: "d3", Transport: "cluster", DelayMS: 58},
			},
		},
		{
			Name: "d2", Role: api.RoleDirector, State: api.StateStandby, SyncDaemons: []ipvs.Daemon{backup},
			Connections: &api.ConnectionStatus{Entries: 49_998, Buckets: 4096, Known: true, KnownMS: 1234, Compared: 50_001, Repaired: api.Repaired{Missing: 12, Expiring: 3204}, Dropped: 3},
		},
		{
			Name: "d3", Role: api.RoleDirector, State: api.StateStandby, SyncDaemons: []ipvs.Daemon{backup},
			Connections: &api.ConnectionStatus{Entries: 50_000, Buckets: 4096, Known: true, KnownMS: 61_000, Compared: 50_001, Repaired: api.Repaired{Elsewhere: 1, Stale: 2}},
		},
		{Name: "w", Role: api.RoleWitness, State: api.StateWitness},
	}}
}

func TestStatusSync(t *testing.T) {
	c := newCLI(t)
	c.agent.status = synced()
	c.want("all well", `NODE  STATE    CONNECTIONS  KNOWS                 REPAIRED                   TRANSPORT  DELAY  READER  SYNC DAEMONS
d1    active   50000        -                     -                          -          -      -       master on eth0 id 7
d2    standby  49998        all 50001, 1.2 s ago  12 missing, 3204 expiring  multicast  52 ms  -       backup on eth0 id 7, 3 messages dropped
d3    standby  50000        all 50001, 1 min ago  1 elsewhere, 2 stale       cluster    58 ms  -       backup on eth0 id 7
`, c.must("", "status", "sync"))
	if out := c.must("", "status", "sync", "-o", "json"); !strings.Contains(out, `"known_ms": 1234`) || !strings.Contains(out, `"delay_ms": 58`) || !strings.Contains(out, `"faults": []`) {
		t.Errorf("as JSON: %s", out)
	}

	s := synced()
	s.Nodes[0].Connections.Entries, s.Nodes[0].SyncPaths = 65_537, nil
	s.Nodes[1].Connections.Deaf, s.Nodes[1].SyncDaemons[0].Interface = true, "eth1"
	*s.Nodes[2].Connections = api.ConnectionStatus{Entries: 61, Problem: "d1 cannot read its connections", Remedy: "give it CAP_BPF"}
	c.agent.status = s
	c.want("with faults", `NODE  STATE    CONNECTIONS  KNOWS                 REPAIRED                   TRANSPORT  DELAY  READER  SYNC DAEMONS
d1    active   65537        -                     -                          -          -      -       master on eth0 id 7
d2    standby  49998        all 50001, 1.2 s ago  12 missing, 3204 expiring  -          -      -       backup on eth1 id 7, 3 messages dropped
d3    standby  61           not proven            -                          -          -      -       backup on eth0 id 7

attention: d3: may lack connections: d1 cannot read its connections
  remedy: give it CAP_BPF

attention: d1: the high connection count slows every packet: the kernel's hash table has only 4096 buckets
  remedy: enlarge it, and reboot: see docs/reference/connections.md#the-hash-table

attention: d2: receives no sync messages, so the newest connections end in a failover; the active director has interface eth0, this one eth1
  remedy: allow multicast between the directors (firewalls, sync.interface, IGMP snooping on switches); or set sync: {transport: cluster} in the table
`, c.must("", "status", "sync"))
}

func TestStatusSyncPaths(t *testing.T) {
	c := newCLI(t)
	const deaf = "\nattention: d2: receives no sync messages, so the newest connections end in a failover"
	for _, tt := range []struct {
		name        string
		path        api.SyncPath
		deaf        bool
		row, faults string
	}{
		{"broken", api.SyncPath{Transport: "cluster", DelayMS: 58, Broken: true, Problem: "no answer", Remedy: "open it"}, true, "cluster broken", deaf + ": no answer\n  remedy: open it\n"},
		{"no answers", api.SyncPath{Transport: "multicast", Problem: "it is silent", Remedy: "mend it"}, false, "multicast not measured", "\nnote: d2: the delay is unknown: it is silent\n  remedy: mend it\n"},
		{"a full queue", api.SyncPath{Transport: "cluster", DelayMS: 900, Dropped: 7}, false, "cluster, 7 messages dropped 900 ms", ""},
		{"without probes", api.SyncPath{Transport: "cluster"}, true, "cluster not measured", deaf + "\n  remedy: let its firewall accept the sync daemon's port on the daemon's interface\n"},
	} {
		c.agent.status, tt.path.Node = synced(), "d2"
		n := c.agent.status.Nodes
		n[0].SyncPaths[0], n[1].Connections.Deaf = tt.path, tt.deaf
		lines := strings.SplitAfterN(c.must("", "status", "sync"), "\n", 5)
		if row := strings.Join(strings.Fields(lines[2]), " "); !strings.Contains(row, "expiring "+tt.row+" - backup") {
			t.Errorf("%s: %s", tt.name, row)
		}
		c.want(tt.name, tt.faults, lines[4])
	}
}

func TestStatusSyncCheck(t *testing.T) {
	before := report.RecheckDelay
	t.Cleanup(func() { report.RecheckDelay = before })
	report.RecheckDelay = time.Millisecond
	c := newCLI(t)
	for _, tt := range []struct {
		name  string
		spoil func([]api.NodeStatus)
		want  string
	}{
		{"all well", func([]api.NodeStatus) {}, ""},
		{"a slow table", func(n []api.NodeStatus) { n[0].Connections.Entries = 1_000_000 }, ""},
		{"two standbys", func(n []api.NodeStatus) {
			n[1].Connections, n[2].Connections = &api.ConnectionStatus{Problem: "no answer"}, &api.ConnectionStatus{Problem: "no answer"}
		}, "lb: d2, d3: may lack connections: no answer\n"},
		{"not measured", func(n []api.NodeStatus) { n[0].SyncPaths[0].Problem = "it is old" }, ""},
		{"a former active director", func(n []api.NodeStatus) {
			n[0].SyncPaths, n[2].SyncPaths = nil, []api.SyncPath{{Node: "d2", Broken: true}}
		}, ""},
		{"a broken path", func(n []api.NodeStatus) {
			n[0].SyncPaths[1] = api.SyncPath{Node: "d3", Broken: true, Problem: "no answer", Remedy: "open it"}
		}, "lb: d3: receives no sync messages, so the newest connections end in a failover: no answer; open it\n"},
		{"lost", func(n []api.NodeStatus) {
			n[1].State, n[1].Connections, n[0].SyncPaths[0].Broken = api.StateUnreachable, nil, true
		}, "lb: d2: cannot be reached; see: ipvs-ha status\n"},
		{"no report", func(n []api.NodeStatus) { n[2].Connections = nil }, "lb: d3: does not report which connections it knows; see: ipvs-ha status\n"},
	} {
		c.agent.status = synced()
		tt.spoil(c.agent.status.Nodes)
		code := exitOK
		if tt.want != "" {
			code = exitFailed
		}
		out, errOut, got := c.run("", "status", "sync", "--check")
		if c.want(tt.name, tt.want, out); got != code || errOut != "" {
			t.Errorf("%s: exit %d, want %d; stderr %q", tt.name, got, code, errOut)
		}
	}
}

func TestStatusSyncCheckNeedsTheTable(t *testing.T) {
	c := newCLI(t)

	for _, code := range []string{"catching-up", "cut-off"} {
		c.agent.status = synced()
		c.agent.status.Faults = []api.Fault{{Code: code, Severity: api.Attention, Nodes: []string{"d2"}}}

		out, _, got := c.run("", "status", "sync", "--check")
		if c.want(code, "lb: d2: may lack the current table; see: ipvs-ha status\n", out); got != exitFailed {
			t.Errorf("%s: exit %d, want %d", code, got, exitFailed)
		}
	}
}

func TestStatusSyncShowsTheLimitsOfSNAT(t *testing.T) {
	c := newCLI(t)
	c.agent.status = synced()
	c.agent.status.Nodes[0].Connections.SNAT = &api.SNATStatus{
		Translations: 50_000, Ports: 32_256, PortLimit: 64_512, Protocol: "tcp", Source: "10.9.0.100", Server: "10.9.0.21:80", Entries: 52_429, EntryLimit: 65_536,
	}
	c.agent.status.Nodes[2].Connections.SNAT = &api.SNATStatus{PortLimit: 64_512, Entries: 7}
	_, limits, _ := strings.Cut(c.must("", "status", "sync"), "\n\n")
	c.want("the limits", `NODE  TRANSLATIONS  CONNTRACK              PORTS                  FULLEST
d1    50000         52429 of 65536 (80 %)  32256 of 64512 (50 %)  tcp from 10.9.0.100 to 10.9.0.21:80
d3    0             7                      0 of 64512 (0 %)       -
`, limits)
	c.agent.status.Nodes[0].Connections.SNAT.Demand = api.SNATDemand{Protocol: "tcp", Server: "10.9.0.21:80", Rate: 2000, Open: 40, Addresses: 3}
	_, demand, _ := strings.Cut(c.must("", "status", "sync"), limits)
	c.want("the demand", "\nSource addresses needed: 3, for tcp to 10.9.0.21:80 with 2000 new connections a second and 40 open.\n", demand)
	for addresses := range 3 {
		c.agent.status.Nodes[0].Connections.SNAT.Demand.Addresses = addresses
		if out := c.must("", "status"); strings.Contains(out, "Source addresses needed") != (addresses > 1) {
			t.Errorf("status with a demand of %d:\n%s", addresses, out)
		}
		c.must("", "status", "--check")
	}
}
