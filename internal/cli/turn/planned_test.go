package turn

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// failingCheck is a Cluster of two voters, whose owner d1 refuses the clients of a drained service.
type failingCheck struct{ *directors }

func (d failingCheck) Status(ctx context.Context) (api.Status, error) {
	s, err := d.directors.Status(ctx)
	s.Judgement = &api.Judgement{State: api.JudgedOutage, Standby: api.ConditionUnmet}
	s.Nodes[0].Faults = []api.Fault{{Code: string(fault.PortUnserved), Severity: api.Attention}}
	s.Faults = []api.Fault{
		{Code: string(fault.PortUnserved), Severity: api.Outage, Nodes: []string{"d1"}, Planned: true},
		{Code: string(fault.TwoVoters), Severity: api.Attention, Planned: true},
	}
	return s, err
}

func TestPlannedFaultsDelayNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, began := failingCheck{newDirectors("d1", "d2")}, time.Now()
		for _, node := range []string{"d2", "d1"} {
			turn := Turn{Client: cluster, Node: node, Timeout: time.Second, MaxAbsence: 2 * time.Minute, Hold: noHold}
			if err := turn.Await(t.Context(), time.Minute, io.Discard); err != nil || time.Since(began) >= turnPause {
				t.Errorf("%s, after %v: %v", node, time.Since(began), err)
			}
			if err := turn.End(t.Context()); err != nil {
				t.Error(err)
			}
		}
	})
}
