package replica_test

import (
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// inGroup returns a write that puts the only VIP into a group.
func inGroup(name string) api.Write {
	groups := ipvs.Groups{{Name: name, VIPs: []netip.Addr{netip.MustParseAddr("10.9.0.101")}}}
	return api.Write{ID: api.NewID(), Wait: api.WaitAll, Changes: []ipvs.Change{{Op: ipvs.SetGroups, Groups: &groups}}}
}

func primaryOf(groups ...string) tracked.Cluster {
	return tracked.Cluster{{Name: "d2", Checks: []tracked.Check{{Name: "file /p", Primary: true, Groups: ipvs.GroupNamesOf(groups...)}}}}
}

func firstGroup(n *nodetest.Node) string { return n.Replica.State().Table().Groups()[0].Name }

func TestARenameMustNotLeaveAPrimaryCheckBehind(t *testing.T) {
	regrouping(t, func(t *testing.T, n *nodetest.Node, _ *atomic.Bool) {
		n.Tracks = primaryOf("writer")
		if _, err := n.Replica.Write(t.Context(), inGroup("writer")); err != nil {
			t.Fatal(err)
		}
		w := inGroup("db")
		if plan, err := n.Replica.Plan(t.Context(), api.Proposal{Changes: w.Changes}); err != nil || len(plan.Warnings) == 0 || !plan.Warnings[0].Blocks {
			t.Errorf("the plan: %+v, %v", plan, err)
		}
		if _, err := n.Replica.Write(t.Context(), w); api.KindOf(err) != api.Refused || firstGroup(n) != "writer" {
			t.Errorf("%v, want a refusal", err)
		}
		w.Force = true
		if result, err := n.Replica.Write(t.Context(), w); err != nil || result.Warnings[0].Code != impact.LostPrimary || firstGroup(n) != "db" {
			t.Errorf("with force: %+v, %v", result, err)
		}
	})
}

func TestAnAutomaticRollbackWaitsWhileItIsUnsafe(t *testing.T) {
	for name, c := range map[string]struct {
		tracks tracked.Cluster
		silent bool
		why    string
	}{
		"a silent director": {nil, true, "d2 does not answer"},
		"a primary check":   {primaryOf("new"), false, "a replica could serve"},
	} {
		t.Run(name, func(t *testing.T) {
			regrouping(t, func(t *testing.T, n *nodetest.Node, silent *atomic.Bool) {
				n.Tracks = c.tracks
				go n.Replica.UndoUnconfirmed(t.Context(), events.NewLog("d1", nil, slog.New(slog.DiscardHandler)))
				vips := ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: netip.MustParsePrefix("10.9.0.101/32")}}}
				if _, err := n.Replica.Write(t.Context(), api.Write{ID: "a", Changes: []ipvs.Change{{Op: ipvs.SetVIPs, VIPs: &vips}}}); err != nil {
					t.Fatal(err)
				}
				w := inGroup("new")
				w.Confirm, w.AllowDeletes = 10, new(1)
				w.Changes = append([]ipvs.Change{{Op: ipvs.SetVIPs, VIPs: &ipvs.VIPs{Listed: true}}}, w.Changes...)
				result, err := n.Replica.Write(t.Context(), w)
				if err != nil || (len(result.Warnings) > 0) != (c.tracks != nil) {
					t.Fatalf("%+v, %v", result, err)
				}
				silent.Store(c.silent)
				time.Sleep(time.Minute)
				if s, f := n.Replica.State(), n.Replica.DelayedRollback(); s.Unconfirmed() == nil || len(s.Slots().Waiting()) > 0 || f == nil || !strings.Contains(f.Message, c.why) {
					t.Fatalf("%v wait, and the fault is %+v", s.Slots().Waiting(), f)
				}
				if silent.Store(false); !c.silent {
					return
				}
				time.Sleep(time.Minute)
				if s, f := n.Replica.State(), n.Replica.DelayedRollback(); len(s.Table().Groups()) > 0 || len(s.Slots().Waiting()) > 0 || f != nil {
					t.Errorf("afterwards: groups %v, %v wait, and the fault is %+v", s.Table().Groups(), s.Slots().Waiting(), f)
				}
			})
		})
	}
}

func TestAnAutomaticRollbackMovesNothingBetweenTwoPrimaries(t *testing.T) {
	regrouping(t, func(t *testing.T, n *nodetest.Node, _ *atomic.Bool) {
		var stale atomic.Bool
		n.Tracks, n.Status = primaryOf(), func() []api.NodeStatus {
			nodes := []api.NodeStatus{{Name: "d1", Primary: api.PrimaryNo}, {Name: "d2", Primary: api.PrimaryYes}}
			if stale.Load() {
				nodes[0].Primary = api.PrimaryYes
			}
			return nodes
		}
		go n.Replica.UndoUnconfirmed(t.Context(), events.NewLog("d1", nil, slog.New(slog.DiscardHandler)))
		vips := ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: netip.MustParsePrefix("10.9.0.101/32")}}}
		plain := api.Write{ID: "a", Wait: api.WaitAll, Confirm: 10, Changes: []ipvs.Change{{Op: ipvs.SetGroups, Groups: &ipvs.Groups{}}, {Op: ipvs.SetVIPs, VIPs: &vips}}}
		for _, w := range []api.Write{inGroup("writer"), plain} {
			if result, err := n.Replica.Write(t.Context(), w); err != nil || len(result.Warnings) > 0 {
				t.Fatalf("%+v, %v", result, err)
			}
		}
		stale.Store(true)
		time.Sleep(time.Minute)
		if f := n.Replica.DelayedRollback(); n.Replica.State().Unconfirmed() == nil || f == nil || !strings.Contains(f.Message, "d1 and d2 claim") {
			t.Fatalf("with two primaries, the fault is %+v", f)
		}
		stale.Store(false)
		time.Sleep(time.Minute)
		if n.Replica.State().Unconfirmed() != nil || firstGroup(n) != "writer" {
			t.Errorf("with one primary, the fault is %+v", n.Replica.DelayedRollback())
		}
	})
}
