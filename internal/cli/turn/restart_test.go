package turn

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// member is a Cluster whose agent is a member. It fails the test at a drain, unless that is allowed.
type member struct {
	*directors
	t        *testing.T
	mayDrain bool
}

func (m member) Status(ctx context.Context) (api.Status, error) {
	s, err := m.directors.Status(ctx)
	s.AnsweredBy = "192.0.2.11:7400"
	return s, err
}

func (m member) Configure(ctx context.Context, node string, s api.MemberSettings) (api.MemberConfigured, error) {
	if !m.mayDrain {
		m.t.Error("the node was drained before the refusal")
	}
	return m.directors.Configure(ctx, node, s)
}

func TestTurnRefusesARestartThatWouldFail(t *testing.T) {
	const wait = time.Minute
	fails := func(context.Context, api.Status) error { return errors.New("no secret") }
	passes := func(context.Context, api.Status) error { return nil }
	reported := []api.Fault{{Code: string(fault.RestartFails), Message: "a read-only mount"}}

	for name, tt := range map[string]struct {
		check  func(context.Context, api.Status) error
		faults []api.Fault
		role   string
		want   string // "": the turn
		took   time.Duration
	}{
		"a director":          {check: fails, role: api.RoleDirector, want: "no secret"},
		"a witness":           {check: fails, role: api.RoleWitness, want: "no secret"},
		"only the agent sees": {check: passes, role: api.RoleDirector, faults: reported, want: "a read-only mount", took: wait},
		"a full disk":         {check: passes, role: api.RoleDirector, faults: []api.Fault{{Code: string(fault.Disk)}}},
		"by force":            {role: api.RoleDirector, faults: reported},
	} {
		synctest.Test(t, func(t *testing.T) {
			d, began := newDirectors("d1", "d2"), time.Now()
			d.nodes[0].Role, d.nodes[0].Faults = tt.role, tt.faults
			turn := Turn{Client: member{d, t, tt.want == ""}, Node: "d1", Timeout: time.Second, Hold: noHold, CheckRestart: tt.check}

			err := turn.Await(t.Context(), wait, io.Discard)
			refused := err != nil && strings.Contains(err.Error(), tt.want) && strings.Contains(err.Error(), "--force")
			if took := time.Since(began).Truncate(time.Second); refused != (tt.want != "") || took != tt.took {
				t.Errorf("%s: after %v: %v", name, took, err)
			}
			if err := turn.End(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}
