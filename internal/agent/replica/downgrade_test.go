package replica_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var (
	dnsService = ipvs.ServiceAt(ipvs.UDP, netip.MustParseAddrPort("10.9.0.100:53"))
	dnsServer  = netip.MustParseAddrPort("10.8.0.2:53")
)

// withServer returns a table of one service. keys are those of the service, and ofServer those of its second server.
func withServer(protocol, keys, ofServer string) string {
	return `services: [{service: "` + protocol + `://10.9.0.100:53", vip: false, destinations: [10.8.0.1, {address: 10.8.0.2, ` + ofServer + `}], ` + keys + `}]`
}

func clusterWith(t *testing.T, table string) *nodetest.Node {
	n := nodetest.New(func(string, string, []byte) ([]byte, error) { return []byte("{}"), nil })
	n.Elect("d1", "d1")
	downgradeWarnings(t, n, table)
	return n
}

func onlyDowngrades(t *testing.T, warnings []api.Warning) (messages []string) {
	t.Helper()
	for _, w := range warnings {
		if w.Code == impact.NoDowngrade {
			messages = append(messages, w.Message)
			if w.Blocks {
				t.Errorf("%q blocks the change", w.Message)
			}
		}
	}
	return messages
}

// downgradeWarnings applies a table, and returns what its plan and the answer both say about downgrades.
func downgradeWarnings(t *testing.T, n *nodetest.Node, table string) []string {
	t.Helper()
	doc, err := configs.ParseTable([]byte(table), "table")
	if err != nil {
		t.Fatal(err)
	}

	plan, err := n.Replica.Plan(t.Context(), api.Proposal{Replace: &doc})
	if err != nil {
		t.Fatal(err)
	}
	result, err := n.Replica.Write(t.Context(), api.Write{ID: api.NewID(), By: "ann", Wait: api.WaitNone, Replace: &doc})
	if err != nil {
		t.Fatal(err)
	}

	planned, answered := onlyDowngrades(t, plan.Warnings), onlyDowngrades(t, result.Warnings)
	if !slices.Equal(planned, answered) {
		t.Errorf("the plan says %q, and the answer %q", planned, answered)
	}
	return answered
}

func risesOf(n *nodetest.Node) []api.Event {
	all, _ := n.Events.Since(0)
	return slices.DeleteFunc(all, func(e api.Event) bool { return e.Kind != events.LevelRaised })
}

func TestWeightZeroAnnouncesALaterRise(t *testing.T) {
	const (
		checked = "checks: [tcp]"
		strict  = "checks: [tcp], health: {fail_open: never, when_down: remove}"
		later   = "real server 10.8.0.2:53: if a server that is drained or has weight 0 fails its checks for 30s, the cluster declares it dead, which rules out a downgrade to 0.6.0"
		now     = "this change raises the cluster's feature level"
	)
	for name, c := range map[string]struct {
		before, after string
		warning       string
		pending       bool
	}{
		"UDP":               {withServer("udp", checked, ""), withServer("udp", checked, "weight: 0"), later, true},
		"strict TCP":        {withServer("tcp", strict, ""), withServer("tcp", strict, "weight: 0"), later, true},
		"first check":       {withServer("udp", "", "weight: 0"), withServer("udp", checked, "weight: 0"), later, true},
		"becomes strict":    {withServer("tcp", checked, "weight: 0"), withServer("tcp", strict, "weight: 0"), later, true},
		"another change":    {withServer("udp", checked, "weight: 0"), withServer("udp", checked+", name: dns", "weight: 0"), "", true},
		"weight again":      {withServer("udp", checked, "weight: 0"), withServer("udp", checked, ""), "", false},
		"TCP":               {withServer("tcp", checked, ""), withServer("tcp", checked, "weight: 0"), "", false},
		"unchecked service": {withServer("udp", "", ""), withServer("udp", "", "weight: 0"), "", false},
		"unchecked server":  {withServer("udp", checked, ""), withServer("udp", checked, "weight: 0, checks: []"), "", false},
		"stays when down":   {withServer("udp", checked, ""), withServer("udp", checked+", health: {when_down: drain}", "weight: 0"), "", false},
		"rises at once":     {withServer("udp", checked, ""), withServer("udp", checked+", delete_delay: 5m", "weight: 0"), now, false},
		"has risen":         {withServer("udp", checked+", delete_delay: 5m", ""), withServer("udp", checked, "weight: 0"), "", false},
	} {
		t.Run(name, func(t *testing.T) {
			n := clusterWith(t, c.before)

			got := downgradeWarnings(t, n, c.after)
			if len(got) > 1 || (len(got) == 1) != (c.warning != "") || !strings.HasPrefix(strings.Join(got, ""), c.warning) {
				t.Errorf("warnings %q, want %q", got, c.warning)
			}
			if note := impact.PendingRise(n.Replica.State()); (note != "") != c.pending {
				t.Errorf("the note is %q, want one: %t", note, c.pending)
			}
		})
	}
}

// A cluster is rebuilt by giving a new one the old table.
func TestAFirstTableAnnouncesALaterRise(t *testing.T) {
	n := nodetest.New(func(string, string, []byte) ([]byte, error) { return []byte("{}"), nil })
	n.Elect("d1", "d1")
	if got := downgradeWarnings(t, n, withServer("udp", "checks: [tcp]", "weight: 0")); len(got) != 1 {
		t.Errorf("warnings %q, want one", got)
	}
}

func TestADeadServerRaisesTheLevelWithAnEvent(t *testing.T) {
	n := clusterWith(t, withServer("udp", "checks: [tcp]", "weight: 0"))
	report := func(dead bool) {
		t.Helper()
		verdict := ipvs.ServiceVerdict{Key: dnsService, Verdict: ipvs.Verdict{Shares: []ipvs.Share{{Address: dnsServer, Dead: dead}}}}
		if err := n.Replica.Report(t.Context(), fsm.Report{Term: 1, Services: []ipvs.ServiceVerdict{verdict}}); err != nil {
			t.Fatal(err)
		}
	}

	report(false)
	if rises := risesOf(n); len(rises) > 0 || impact.PendingRise(n.Replica.State()) == "" {
		t.Fatalf("while the server only fails: events %+v, or no note", rises)
	}

	report(true)
	report(true)
	const want = "the death of a drained or weightless real server (10.8.0.2:53) has raised the cluster's feature level to 9, which rules out a downgrade to 0.6.0 or older"
	if rises := risesOf(n); len(rises) != 1 || rises[0].Cause != want || rises[0].By != "" {
		t.Errorf("events %+v, want one: %s", rises, want)
	}
	if note := impact.PendingRise(n.Replica.State()); note != "" {
		t.Errorf("after the rise, the note is %q", note)
	}
	if servers := n.Replica.State().Effective().Table().Service(dnsService).Destinations; len(servers) != 1 {
		t.Errorf("the kernels get %v, want only the living server", servers)
	}
}

func TestAnOperatorsRiseIsAnEvent(t *testing.T) {
	delayed := withServer("udp", "delete_delay: 5m", "")
	if rises := risesOf(clusterWith(t, delayed)); len(rises) > 0 {
		t.Errorf("a new cluster has the events %+v", rises)
	}

	n := clusterWith(t, withServer("udp", "", ""))
	downgradeWarnings(t, n, delayed)
	downgradeWarnings(t, n, "persistent_clients: stay\n"+delayed) // 0.6.0 is ruled out already
	if rises := risesOf(n); len(rises) != 1 || rises[0].By != "ann" || !strings.Contains(rises[0].Cause, "a change by ann has raised") {
		t.Errorf("events %+v, want one of ann", rises)
	}
}
