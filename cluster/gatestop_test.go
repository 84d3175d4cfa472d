package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

func TestAStopRenewsAProofWhileAnotherSlotWaits(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		e, c := newEstate(t), &clinic{fitness: map[string]Fitness{}}
		var proven atomic.Pointer[time.Time]
		var best atomic.Pointer[string]
		_, _, nodes := leased(t, func(cfg *Config) {
			ownerOf(cfg).fitness = c.of(cfg.Node)
			e.give(cfg)
			cfg.Proof = func(ctx context.Context, heir string, slots slot.Set) error {
				if !slots.Has(slot.Default) {
					return errors.New("it is deaf")
				}

				// The best heir fails so slowly that the next one's proof would be stale after each attempt.
				best.CompareAndSwap(nil, &heir)
				if heir == *best.Load() {
					notify.Sleep(ctx, stopPatience*6/10)
					return errors.New("it is still copying")
				}
				proven.Store(new(time.Now()))
				return nil
			}
		})
		owner := nodes[0]
		e.move("a", owner, owner)
		e.change("a", func(g *Group) { g.Fitness = patient }, owner)
		c.give(patient, owner)
		time.Sleep(2 * settledInterval)

		began := time.Now()
		owner.AwaitHeirs(t.Context())
		if took := time.Since(began); took < stopPatience || took > stopPatience+pollInterval {
			t.Fatalf("the stop has waited for %v", took)
		}
		if age := time.Since(*proven.Load()); age > time.Second {
			t.Errorf("the proof of the next leader is %v old", age)
		}
	})
}

// A standby is patient after its proof, even if no move follows.
func TestAStandbyDoesNotWaitAtTheGate(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		p, c, _, nodes := gated(t)
		p.deafen(nodes...)
		c.give(patient, nodes[1])

		began := time.Now()
		nodes[1].AwaitHeirs(t.Context())
		if took := time.Since(began); took > lapseTime+pollInterval {
			t.Errorf("the stop has waited for %v", took)
		}
	})
}
