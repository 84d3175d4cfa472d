package replica_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

// withKeys returns a table of one service with those keys.
func withKeys(keys string) string {
	return `services: [{service: "udp://10.9.0.100:53", vip: false, destinations: [10.8.0.1], ` + keys + `}]`
}

// newCluster returns an empty cluster that takes previous for the level of the previous release.
func newCluster(previous int) *nodetest.Node {
	n := nodetest.NewAfter(previous, func(string, string, []byte) ([]byte, error) { return []byte("{}"), nil })
	n.Elect("d1", "d1")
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

func TestARiseBeyondThePreviousReleaseIsAnnounced(t *testing.T) {
	const (
		beforeDelays = feature.Deadlines - 1
		rulesOut     = "rules out a downgrade to " + release.Previous + " or older"
	)
	plain, delayed := withKeys(""), withKeys("delete_delay: 5m")
	for name, c := range map[string]struct {
		previous  int
		tables    []string
		announced int
	}{
		"the first rise":       {beforeDelays, []string{plain, delayed}, 1},
		"not the second":       {beforeDelays, []string{plain, delayed, "persistent_clients: stay\n" + delayed}, 1},
		"a new cluster":        {beforeDelays, []string{delayed}, 0},
		"up to the same level": {feature.Deadlines, []string{plain, delayed}, 0},
		"the released levels":  {0, []string{plain, withKeys("checks: [tcp], health: {remove_after: 5m}")}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			n := newCluster(c.previous)
			var warnings []string
			for _, table := range c.tables {
				warnings = append(warnings, downgradeWarnings(t, n, table)...)
			}

			rises := risesOf(n)
			if len(warnings) != c.announced || len(rises) != c.announced {
				t.Fatalf("warnings %q and events %+v, want %d of each", warnings, rises, c.announced)
			}
			for i, e := range rises {
				if !strings.Contains(warnings[i], rulesOut) {
					t.Errorf("warning %q", warnings[i])
				}
				if e.By != "ann" || e.Cause != "a change by ann has raised the cluster's feature level to 9, which "+rulesOut {
					t.Errorf("event %+v", e)
				}
			}
		})
	}
}
