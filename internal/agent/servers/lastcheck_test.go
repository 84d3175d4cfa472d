package servers

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
)

type fullDisk struct{}

func (fullDisk) Run(context.Context, string, []string, netip.AddrPort) (uint8, error) {
	time.Sleep(1500 * time.Microsecond)
	return 0, errors.New("disk full")
}

func TestLastChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := nodetest.New(nil)
		node.Elect("d1", "d1")
		checks := node.Apply(t, "checks: {disk: {exec: {run: disk}, port: 81}}\nservices: []").Table().Checks()
		c := NewChecker(Config{Replica: node.Replica, Probes: health.Config{Commands: fullDisk{}}})
		servers := []api.ServerHealth{{Address: ownedServer, Check: "disk"}, {Address: netip.MustParseAddrPort("10.8.0.22:80")}}
		if got := c.LastChecks(t.Context(), servers); len(got) > 0 {
			t.Errorf("while the prober does not run: %+v", got)
		}
		changed := c.prober.Changed()
		c.prober.Set(health.Work{Checks: checks, Targets: []health.Target{{Check: "disk", Address: netip.AddrPortFrom(ownedServer.Addr(), 81)}}})
		go func() { _ = c.prober.Run(t.Context()) }()
		<-changed
		time.Sleep(7 * time.Millisecond)
		want := api.LastCheck{Check: "disk", Reason: "disk full", AgeMS: 7, TookMS: 1.5}
		if got := c.LastChecks(t.Context(), servers); len(got) != 1 || got[ownedServer] != want {
			t.Errorf("%+v, want only %+v", got, want)
		}
	})
}
