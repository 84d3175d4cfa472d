package replica_test

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestEndDeadlines(t *testing.T) {
	for name, tc := range map[string]struct {
		// stamp is the stored beginning of a deadline of 5 minutes, relative to this node's clock.
		stamp     time.Duration
		restarted bool
		// elected is when this node becomes the leader.
		elected, want time.Duration
	}{
		"the writer's clock is behind":  {stamp: -time.Hour, want: 5 * time.Minute},
		"the writer's clock is ahead":   {stamp: time.Hour, want: 5 * time.Minute},
		"a failover":                    {elected: 4 * time.Minute, want: 5 * time.Minute},
		"a restart":                     {stamp: -3 * time.Minute, restarted: true, want: 2 * time.Minute},
		"a restart with an early clock": {stamp: time.Hour, restarted: true, want: 5 * time.Minute},
		"no leader":                     {elected: 6 * time.Minute, want: 6 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := nodetest.New(nil)
				n.Elect("d2", "d2")
				n.Apply(t, `{"services": [{"service": "udp://10.9.0.1:53", "destinations": [{"address": "10.8.0.1:53"}]}]}`)
				start := func() {
					go func() { _ = n.Replica.EndDeadlines(t.Context()) }()
					synctest.Wait()
				}
				if !tc.restarted {
					start()
				}
				drain := ipvs.Drain{Address: netip.MustParseAddr("10.8.0.1"), Since: time.Now().Add(tc.stamp), Deadline: ipvs.DeadlineAfter(300)}
				if _, _, err := n.Replica.Propose(t.Context(), fsm.Command{ID: "drain", Request: fsm.DrainServers{Add: []ipvs.Drain{drain}}}); err != nil {
					t.Fatal(err)
				}
				if tc.restarted {
					start()
				}
				n.Elect("", "d1")
				time.AfterFunc(tc.elected, func() { n.Elect("d1", "d1") })
				after := func(wait time.Duration, servers int, overdue bool) {
					t.Helper()
					time.Sleep(wait)
					synctest.Wait()
					f := n.Replica.OverdueDeadlines()
					if have := n.Replica.State().Effective().Table().Destinations(); have != servers || (f != nil && strings.Contains(f.Message, "10.8.0.1")) != overdue {
						t.Fatalf("%d servers, want %d; fault: %v", have, servers, f)
					}
				}
				after(tc.want-time.Millisecond, 1, tc.elected == tc.want)
				after(time.Millisecond, 0, false)
			})
		})
	}
}
