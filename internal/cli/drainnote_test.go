package cli

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/members"
)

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
	defer func(delay time.Duration) { members.DrainNoteDelay = delay }(members.DrainNoteDelay)
	members.DrainNoteDelay = 10 * time.Millisecond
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
