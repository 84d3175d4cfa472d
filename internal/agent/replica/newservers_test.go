package replica_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A tryingCluster has the active director d2. Each director gives all servers its outcome, or lacks the request.
type tryingCluster struct {
	*nodetest.Node
	mu    sync.Mutex
	tried []string // "DIRECTOR SERVER"
}

const (
	withOldServer = `services: [{service: "tcp://10.9.0.100:80", destinations: [10.9.0.21]}]`
	withNewServer = `services: [{service: "tcp://10.9.0.100:80", destinations: [10.9.0.21, 10.9.0.22]}]`
)

func newTryingCluster(t *testing.T, outcomes map[string]impact.OutcomeKind) *tryingCluster {
	c := &tryingCluster{}
	c.Node = nodetest.New(func(id, method string, body []byte) ([]byte, error) {
		kind, knows := outcomes[id]
		switch {
		case method == peers.Applied:
			return nil, nil
		case method != peers.TryServers:
			return []byte("{}"), nil
		case !knows:
			return nil, peers.Unknown(method)
		}

		var trials []impact.Trial
		if err := json.Unmarshal(body, &trials); err != nil {
			return nil, err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, trial := range trials {
			c.tried = append(c.tried, fmt.Sprint(id, " ", trial.Server))
		}
		return json.Marshal(slices.Repeat([]impact.Outcome{{Kind: kind, Message: "says " + id}}, len(trials)))
	})
	c.Elect("d1", "d2")
	c.Apply(t, withOldServer)
	return c
}

// wants compares the warnings about servers, and what has been tried since the last call.
func (c *tryingCluster) wants(t *testing.T, name string, warnings []api.Warning, err error, warning string, tried ...string) {
	t.Helper()
	var got string
	for _, w := range warnings {
		if w.Code == impact.ServerSetup && !w.Blocks {
			got += strings.TrimSuffix(w.Message, "; ")
		}
	}
	if err != nil || got != warning || !slices.Equal(c.tried, tried) {
		t.Errorf("%s: warns %q after trying %q, want %q after %q; error: %v", name, got, c.tried, warning, tried, err)
	}
	c.tried = nil
}

func documentOf(t *testing.T, table string) *ipvs.Document {
	t.Helper()
	doc, err := configs.ParseTable([]byte(table), "table")
	if err != nil {
		t.Fatal(err)
	}
	return &doc
}

func TestWhichDirectorTriesNewServers(t *testing.T) {
	type outcomes = map[string]impact.OutcomeKind
	const server = "10.9.0.22:80"
	for name, c := range map[string]struct {
		outcomes outcomes
		says     string
		asked    []string
	}{
		"the server works":        {outcomes{"d1": impact.Unprepared, "d2": ""}, "", []string{"d2"}},
		"the active one":          {outcomes{"d1": "", "d2": impact.Unprepared}, "d2", []string{"d2"}},
		"the active one is older": {outcomes{"d1": impact.Unprepared, "d3": ""}, "d1", []string{"d1"}},
		"all are older":           {nil, "", nil},
		"only one has a way":      {outcomes{"d1": impact.Unrouted, "d2": impact.Unrouted, "d3": ""}, "", []string{"d2", "d1", "d3"}},
		"none has a way":          {outcomes{"d1": impact.Unrouted, "d2": impact.Unrouted}, "d1", []string{"d2", "d1"}},
	} {
		var warning string
		if c.says != "" {
			warning = "server " + server + ": says " + c.says
		}
		var tried []string
		for _, director := range c.asked {
			tried = append(tried, director+" "+server)
		}

		cluster := newTryingCluster(t, c.outcomes)
		written, err := cluster.Replica.Write(t.Context(), api.Write{ID: api.NewID(), Replace: documentOf(t, withNewServer), Wait: api.WaitAll})
		cluster.wants(t, name, written.Warnings, err, warning, tried...)
		if !written.Changed || len(written.Pending) > 0 {
			t.Errorf("%s: %+v", name, written)
		}
	}
}

func TestWhichRequestsTryNewServers(t *testing.T) {
	const warning, tried = "server 10.9.0.22:80: says d2", "d2 10.9.0.22:80"
	c, doc := newTryingCluster(t, map[string]impact.OutcomeKind{"d2": impact.Unprepared}), documentOf(t, withNewServer)
	team := ipvs.Scope{{Prefix: netip.MustParsePrefix("10.9.0.100/32")}}
	add := ipvs.Diff(c.Replica.State().Table(), ipvs.TableOf(doc.Services...))
	add = slices.DeleteFunc(add, func(c ipvs.Change) bool { return c.Op != ipvs.AddDestination })

	plan, err := c.Replica.Plan(t.Context(), api.Proposal{Replace: doc})
	c.wants(t, "the plan of a file", plan.Warnings, err, warning, tried)
	plan, err = c.Replica.Plan(t.Context(), api.Proposal{Replace: doc, Only: team, Granted: team})
	c.wants(t, "the plan of a limited token", plan.Warnings, err, "")
	plan, err = c.Replica.Plan(t.Context(), api.Proposal{Changes: add})
	c.wants(t, "the plan of an edit", plan.Warnings, err, "")

	written, err := c.Replica.Write(t.Context(), api.Write{ID: api.NewID(), Changes: add, Wait: api.WaitAll, IfRevision: new(uint64(99))})
	if api.KindOf(err) != api.Conflict {
		t.Fatalf("a write for another revision: %v", err)
	}
	c.wants(t, "a refused write", written.Warnings, nil, "")

	w := api.Write{ID: api.NewID(), Changes: add, Wait: api.WaitAll, Only: team, Granted: team}
	written, err = c.Replica.Write(t.Context(), w)
	c.wants(t, "the write of a limited token", written.Warnings, err, warning, tried)
	written, err = c.Replica.Write(t.Context(), w)
	c.wants(t, "its retry", written.Warnings, err, "")

	c.Apply(t, withOldServer)
	written, err = c.Replica.Write(t.Context(), api.Write{ID: api.NewID(), Replace: doc, Wait: api.WaitNone})
	c.wants(t, "a write that does not wait", written.Warnings, err, "")
}
