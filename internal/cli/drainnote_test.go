package cli

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestWhyKept(t *testing.T) {
	drained := api.NodeStatus{Name: "d1", Role: api.RoleDirector, State: api.StateActive, Drained: true}
	unfit := api.NodeStatus{Name: "d2", Role: api.RoleDirector, Obstacles: []string{"no process haproxy runs"}}
	fit := api.NodeStatus{Name: "d3", Role: api.RoleDirector, Eligible: true}
	moved, undrained := drained, drained
	moved.State, undrained.Drained = api.StateStandby, false
	for name, tt := range map[string]struct {
		nodes []api.NodeStatus
		want  string
	}{
		"nobody can take over": {[]api.NodeStatus{drained, unfit, {Name: "w", Role: api.RoleWitness}}, "d2: no process haproxy runs"},
		"one can":              {[]api.NodeStatus{drained, unfit, fit}, ""},
		"the VIPs have moved":  {[]api.NodeStatus{moved, unfit}, ""},
		"not drained yet":      {[]api.NodeStatus{undrained, unfit}, ""},
	} {
		if got := strings.Join(whyKept(api.Status{Nodes: tt.nodes}, "d1"), "\n"); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}

// A stuckAgent has a drained director that no other can replace, and answers a drain only when the operator has read why.
type stuckAgent struct {
	fake
	read chan struct{}
}

func (a *stuckAgent) Status(context.Context) (api.Status, error) {
	return api.Status{Nodes: []api.NodeStatus{
		{Name: "d1", Role: api.RoleDirector, State: api.StateActive, Drained: true},
		{Name: "d2", Role: api.RoleDirector, State: api.StateUnreachable, Obstacles: []string{"it cannot be reached"}},
	}}, nil
}

func (a *stuckAgent) Configure(ctx context.Context, _ string, _ api.MemberSettings) (api.MemberConfigured, error) {
	select {
	case <-a.read:
	case <-ctx.Done():
	}
	return api.MemberConfigured{}, ctx.Err()
}

func TestDrainSaysWhyItWaits(t *testing.T) {
	defer func(delay time.Duration) { drainNoteDelay = delay }(drainNoteDelay)
	drainNoteDelay = 10 * time.Millisecond
	agent := &stuckAgent{read: make(chan struct{})}
	socket := serveAgent(t, agent)

	var note strings.Builder
	errOut := writerFunc(func(text []byte) (int, error) {
		if note.Len() == 0 {
			close(agent.read)
		}
		return note.Write(text)
	})
	code := run(t.Context(), unlinked, []string{"drain", "d1", "--api", "unix://" + socket}, nil, io.Discard, errOut)
	const want = "note: d1 is drained, but no other director can take over yet; waiting up to 30s\n  d2: it cannot be reached\n"
	if code != exitOK || note.String() != want {
		t.Errorf("exit %d: %s", code, &note)
	}
}

type writerFunc func([]byte) (int, error)

func (w writerFunc) Write(text []byte) (int, error) { return w(text) }
