package cli

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
)

func TestTurn(t *testing.T) {
	director := func(name string) api.NodeStatus {
		return api.NodeStatus{Name: name, Version: release.Version, Role: api.RoleDirector, State: api.StateStandby, Eligible: true}
	}
	drained, cold, lost, witness := director("d2"), director("d2"), director("d2"), api.NodeStatus{Name: "d1", Role: api.RoleWitness, State: api.StateWitness}
	drained.Drained = true
	cold.Eligible, cold.Obstacles = false, []string{"does not know the connections yet"}
	lost.State = api.StateUnreachable
	self := director("d1")
	self.Drained = true
	cluster := func(nodes ...api.NodeStatus) api.Status { return api.Status{Leader: "d2", Nodes: nodes} }
	well := cluster(director("d1"), director("d2"))
	const drain, undrain = "configure d1 drained=true", "configure d1 drained=false"

	for _, tt := range []struct {
		name        string
		first, then api.Status // before and after this node is drained
		still       string
		asked       []string
		says        string // the obstacle; empty: the command runs
	}{
		{name: "all are well", first: well, then: well, asked: []string{drain, undrain}},
		{name: "two at the same time", first: well, then: cluster(director("d1"), drained), asked: []string{drain, undrain}, says: "d2 is drained"},
		{name: "the other is active and cannot be replaced", first: well, then: well, still: "d2: no ip_vs", asked: []string{drain, undrain}, says: "no other director can take over: d2: no ip_vs"},
		{name: "the other's turn", first: cluster(director("d1"), drained), says: "d2 is drained"},
		{name: "the other has just started", first: cluster(director("d1"), cold), says: "d2 is not eligible: does not know the connections yet"},
		{name: "the other is down", first: cluster(director("d1"), lost), says: "d2 cannot be reached"},
		{name: "no leader", first: api.Status{Nodes: well.Nodes}, says: "the cluster has no leader"},
		{name: "drained by the operator", first: cluster(self, director("d2"))},
		{name: "alone", first: cluster(director("d1"))},
		{name: "a witness", first: cluster(witness, director("d2"))},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCLI(t)
			c.agent.status, c.agent.then, c.agent.still = tt.first, &tt.then, tt.still
			file := c.file("node: d1\ncluster: {name: lb, address: 10.9.0.11, expect: 1}\napi: {socket: " + c.socket + "}\n")
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			stdout, stderr := &strings.Builder{}, &interrupter{after: 1, interrupt: cancel} // at the first obstacle
			code := run(ctx, unlinked, []string{"turn", "--config", file, "--wait", "1m", "--", "echo", "restarted"}, strings.NewReader(""), stdout, stderr)
			out, errOut := stdout.String(), stderr.String()
			if ran := out == "restarted\n"; ran != (tt.says == "") || ran != (code == exitOK) || !strings.Contains(errOut, tt.says) {
				t.Errorf("exit %d, output %q, %q; want %q", code, out, errOut, tt.says)
			}
			if diff := cmp.Diff(tt.asked, c.agent.asked); diff != "" {
				t.Errorf("requests (-want +got)\n%s", diff)
			}
		})
	}
}

func TestTurnGivesUp(t *testing.T) {
	c := newCLI(t) // without a leader
	file := c.file("node: d1\ncluster: {name: lb, address: 10.9.0.11, expect: 1}\napi: {socket: " + c.socket + "}\n")
	out, errOut, code := c.run("", "turn", "--config", file, "--wait", "10ms", "--", "echo", "restarted")
	if out != "" || code != exitFailed {
		t.Errorf("exit %d, output %q, %q", code, out, errOut)
	}
}

func TestTurnOfFailingCommand(t *testing.T) {
	c := newCLI(t)
	c.agent.status = api.Status{Leader: "d1", Nodes: []api.NodeStatus{{Name: "d1", Role: api.RoleDirector, Eligible: true}, {Name: "d2", Version: release.Version, Role: api.RoleDirector, Eligible: true}}}
	file := c.file("node: d1\ncluster: {name: lb, address: 10.9.0.11, expect: 1}\napi: {socket: " + c.socket + "}\n")
	missing := filepath.Join(t.TempDir(), "missing")
	if _, errOut, code := c.run("", "turn", "--config", file, "--", missing); code != exitFailed || !strings.Contains(errOut, missing) {
		t.Errorf("exit %d, %s", code, errOut)
	}
	if n := len(c.agent.asked); n != 2 || c.agent.asked[1] != "configure d1 drained=false" {
		t.Errorf("the node stays drained: %q", c.agent.asked)
	}
}

func TestTurnWithTheFileOfAnotherNode(t *testing.T) {
	c := newCLI(t)
	c.agent.status = api.Status{Leader: "d2", AnsweredBy: "127.0.0.1:7000", Nodes: []api.NodeStatus{
		{Name: "d1", Address: "192.0.2.11:7000", Role: api.RoleDirector, Eligible: true},
		{Name: "d2", Address: "127.0.0.1:7000", Role: api.RoleDirector, Eligible: true},
	}}
	file := c.file("node: d1\ncluster: {name: lb, address: 192.0.2.11, port: 7000, expect: 1}\napi: {socket: " + c.socket + "}\n")
	out, errOut, code := c.run("", "turn", "--config", file, "--", "echo", "restarted")
	if out != "" || code != exitFailed || !strings.Contains(errOut, "this node runs as d2") || len(c.agent.asked) > 0 {
		t.Errorf("exit %d, output %q, %q, requests %q", code, out, errOut, c.agent.asked)
	}
}
