package members

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// A fakeCluster has standbys that are not eligible before the time warm.
type fakeCluster struct {
	*nodetest.Node
	warm time.Time
}

func (c fakeCluster) RemoveMember(context.Context, string) error   { return errors.ErrUnsupported }
func (c fakeCluster) ReplaceMember(context.Context, string) error  { return errors.ErrUnsupported }
func (c fakeCluster) CheckRecovery(context.Context, string) error  { return errors.ErrUnsupported }
func (c fakeCluster) Recover(context.Context, string) error        { return errors.ErrUnsupported }
func (c fakeCluster) Repair(context.Context, string, string) error { return errors.ErrUnsupported }

func (c fakeCluster) Transfer(_ context.Context, to string) error {
	if time.Now().Before(c.warm) {
		return cluster.ErrRefused
	}
	c.Elect(to, to)
	return nil
}

func (c fakeCluster) TransferGroup(ctx context.Context, _, to string) error {
	return c.Transfer(ctx, to)
}

func (c fakeCluster) Member(context.Context, cluster.Member) api.NodeStatus {
	if time.Now().Before(c.warm) {
		return api.NodeStatus{Obstacles: []string{"cold"}, Faults: []api.Fault{reply.Fault(fault.NotSynced, "cold")}}
	}
	return api.NodeStatus{Eligible: true}
}

// TestDrain checks that a drain is complete when another director serves, whoever leads.
func TestDrain(t *testing.T) {
	for _, tt := range []struct{ leader, active, want string }{
		{"d1", "d2", ""},
		{"d2", "d1", "d2: cold\nd3: cold"},
		{"d2", "", "d2: cold\nd3: cold"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := fakeCluster{nodetest.New(nil), time.Now().Add(time.Hour)}
			c.Elect(tt.leader, tt.active)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			got, err := New(c, c.Replica, c).Configure(ctx, "d1", api.MemberSettings{Drained: new(true)})
			if err != nil || !got.Changed || got.StillActive != tt.want || ctx.Err() != nil {
				t.Errorf("%+v: %+v, %v; the caller's context: %v", tt, got, err, ctx.Err())
			}
		})
	}
}

func TestTransferWaitsForConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakeCluster{nodetest.New(nil), time.Now().Add(10 * time.Second)}
		if err := New(c, c.Replica, c).Transfer(t.Context(), "d2"); err != nil || c.State().Active != "d2" {
			t.Errorf("%q is active, %v", c.State().Active, err)
		}
	})
}

func TestReconcileNamesTheDirector(t *testing.T) {
	c := fakeCluster{Node: nodetest.New(func(id, _ string, _ []byte) ([]byte, error) {
		if id == "d3" {
			return nil, errors.New("no IPVS")
		}
		return nil, nil
	})}
	if err := New(c, c.Replica, c).Reconcile(t.Context()); api.KindOf(err) != api.Refused || err.Error() != "d3: no IPVS" {
		t.Errorf("error %v", err)
	}
}
