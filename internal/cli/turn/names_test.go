package turn

import (
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestTurnDoesNotGuess(t *testing.T) {
	down := func(n *api.NodeStatus) { n.State = api.StateUnreachable }
	for name, tt := range map[string]struct {
		names   []string
		second  func(*api.NodeStatus)
		address string
		want    string
	}{
		"one name":           {[]string{"d1", "d1", "d3"}, func(*api.NodeStatus) {}, "a0", "both have that name"},
		"the other is down":  {[]string{"d1", "d1", "d3"}, down, "a0", "both have that name"},
		"a copied file":      {[]string{"d1", "d2", "d3"}, func(*api.NodeStatus) {}, "a1", "this node runs as d2"},
		"a new address":      {[]string{"d1", "d2", "d3"}, func(*api.NodeStatus) {}, "a9", ""},
		"one waits to join":  {[]string{"d1", "d1", "d3"}, func(n *api.NodeStatus) { down(n); n.Voter = false }, "a0", ""},
		"others share names": {[]string{"d1", "d3", "d3"}, func(*api.NodeStatus) {}, "a0", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			d, began := newDirectors(tt.names...), time.Now()
			for i := range d.nodes {
				d.nodes[i].Address = fmt.Sprint("a", i)
			}
			tt.second(&d.nodes[1])
			turn := Turn{Client: d, Node: "d1", Address: tt.address, Timeout: time.Second, Hold: noHold}
			err := turn.Await(t.Context(), time.Hour, io.Discard)
			drained := slices.ContainsFunc(d.nodes, func(n api.NodeStatus) bool { return n.Drained })
			if (err == nil) != (tt.want == "") || err != nil && (!strings.Contains(err.Error(), tt.want) || drained || time.Since(began) > time.Second) {
				t.Errorf("%s: %v; drained: %v", name, err, drained)
			}
			if err := turn.End(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestTheLocalAgentKnowsWhoThisNodeIs(t *testing.T) {
	const d1, d2, fresh = "10.9.0.1:7000", "10.9.0.2:7000", "10.9.0.9:7000"
	for name, tt := range map[string]struct {
		file, agent string
		host        []string
		refused     bool
	}{
		"its own file":           {d1, d1, []string{d1}, false},
		"a whole copied file":    {d1, d2, []string{d2}, true},
		"a copy, a new address":  {fresh, d2, []string{d2, fresh}, true},
		"an older agent":         {d1, "", []string{d1}, false},
		"another node's socket":  {d1, d2, []string{d1}, false},
		"from a workstation":     {d1, d2, nil, false},
		"from another director":  {d1, d1, []string{d2}, false},
		"two agents on one host": {d1, d2, []string{d1, d2}, false},
	} {
		turn := Turn{Node: "d1", Address: tt.file, IsLocal: func(a netip.Addr) bool { return slices.Contains(tt.host, a.String()+":7000") }}
		err := turn.checkName(api.Status{AnsweredBy: tt.agent, Nodes: []api.NodeStatus{{Name: "d1", Address: d1}, {Name: "d2", Address: d2}}})
		if (err != nil) != tt.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
