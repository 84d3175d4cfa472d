package director

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// provenConnections counts as synchronised, with or without a proof.
type provenConnections struct {
	fakeConnections
	proven bool
}

func (c *provenConnections) Report(role.Role) connsync.Report {
	return connsync.Report{Connections: &api.ConnectionStatus{Known: c.proven}}
}

func TestFailbackNeedsAProof(t *testing.T) {
	for _, proven := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			d, _ := startStandby(t, memkernel.New(), &routedPath{}, &provenConnections{proven: proven})
			time.Sleep(time.Second)
			synctest.Wait()
			if synced, knows := d.role.Get().Synced, d.KnowsConnections(); !synced || knows != proven {
				t.Errorf("proof %t: synchronised %t, knows the connections %t", proven, synced, knows)
			}
		})
	}
}
