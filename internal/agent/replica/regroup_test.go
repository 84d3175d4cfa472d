package replica_test

import (
	"context"
	"io"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var web = []ipvs.Change{{Op: ipvs.SetGroups, Groups: &ipvs.Groups{{Name: "web", VIPs: []netip.Addr{netip.MustParseAddr("10.9.0.101")}}}}}

// regrouping runs a test on the leader d1. While silent is set, d2 does not answer.
func regrouping(t *testing.T, test func(t *testing.T, n *nodetest.Node, silent *atomic.Bool)) {
	synctest.Test(t, func(t *testing.T) {
		var silent atomic.Bool
		n := nodetest.New(func(id, method string, _ []byte) ([]byte, error) {
			switch {
			case id == "d2" && silent.Load():
				return nil, io.EOF
			case method == peers.Applied:
				return nil, nil
			}
			return []byte("{}"), nil
		})
		n.Elect("d1", "d1")
		go n.Replica.EndWaits(t.Context())
		test(t, n, &silent)
	})
}

func TestAChangeOfGroupsNeedsEveryDirector(t *testing.T) {
	regrouping(t, func(t *testing.T, n *nodetest.Node, silent *atomic.Bool) {
		silent.Store(true)
		w := api.Write{ID: "a", Wait: api.WaitAll, Force: true, Changes: web}
		_, err := n.Replica.Write(t.Context(), w)
		if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "members remove d2") || n.Replica.State().Index() != 0 {
			t.Fatalf("%v, want a refusal that names d2 and writes nothing", err)
		}
		if plan, err := n.Replica.Plan(t.Context(), api.Proposal{Changes: web}); err != nil || plan.Warnings[0].Code != impact.Silent {
			t.Errorf("the plan: %+v, %v", plan, err)
		}
		silent.Store(false)
		began := time.Now()
		result, err := n.Replica.Write(t.Context(), w)
		if err != nil || result.Pending != nil || n.Replica.State().Slots().Since() != 0 || time.Since(began) != 0 {
			t.Errorf("%+v, %v; want the end of the wait without any timer", result, err)
		}
	})
}

func TestTheNextLeaderEndsAWait(t *testing.T) {
	regrouping(t, func(t *testing.T, n *nodetest.Node, silent *atomic.Bool) {
		n.Elect("d3", "d3")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		result, err := n.Replica.Write(ctx, api.Write{ID: "a", Wait: api.WaitAll, Changes: web})
		if err != nil || len(result.Pending) != 1 || !strings.Contains(result.Pending[0].Reason, "nobody serves 10.9.0.101") {
			t.Fatalf("%+v, %v; want a pending write", result, err)
		}
		after := func(waiting int, awaited ...string) {
			t.Helper()
			time.Sleep(time.Minute)
			if list := n.Replica.State().Slots().Waiting(); len(list) != waiting || !slices.Equal(n.Replica.Awaited(), awaited) {
				t.Errorf("%v wait for %v, want %d for %v", list, n.Replica.Awaited(), waiting, awaited)
			}
		}
		silent.Store(true)
		n.Elect("d1", "d1")
		after(1, "d2")
		silent.Store(false)
		after(0)
	})
}

func TestAnAutomaticRollbackNeedsNoAnswers(t *testing.T) {
	regrouping(t, func(t *testing.T, n *nodetest.Node, silent *atomic.Bool) {
		go n.Replica.UndoUnconfirmed(t.Context(), events.NewLog("d1", nil, slog.New(slog.DiscardHandler)))
		if _, err := n.Replica.Write(t.Context(), api.Write{ID: "a", Wait: api.WaitAll, Confirm: 10, Changes: web}); err != nil {
			t.Fatal(err)
		}
		silent.Store(true)
		time.Sleep(time.Minute)
		if s := n.Replica.State(); len(s.Table().Groups()) > 0 || len(s.Slots().Waiting()) != 1 {
			t.Errorf("groups %v, and %v wait", s.Table().Groups(), s.Slots().Waiting())
		}
	})
}
