package cluster

import (
	"context"
	"errors"
	"testing"
	"time"
)

// A director that returns can win the election while its peer still serves alone.
func TestTransferToALeaderThatDoesNotServe(t *testing.T) {
	for name, target := range map[string]string{"by name": "d1", "to the best": ""} {
		variant(t, name, func(t *testing.T) {
			h, c1, _, d1, d2 := newHalves(t)
			lose(t, d1, d2)
			r := d2.raft.Load()
			usual := r.ReloadableConfig()
			slow := usual
			slow.HeartbeatTimeout, slow.ElectionTimeout = time.Minute, time.Minute
			if err := r.ReloadConfig(slow); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * usual.ElectionTimeout)
			d1 = h.half(c1)
			eventually(t, "d1 as the leader, and d2 as the owner", func() bool {
				s := d1.State()
				return s.IsLeader && s.Active == d2.id
			}, d1, d2)
			if err := d1.Transfer(t.Context(), target); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * leaseProfile.Lease)
			if owner, _ := h.watch.held(); owner != "d1" {
				t.Errorf("%q serves after the transfer", owner)
			}
		})
	}
}

// A former leader would answer a transfer to itself with success.
func TestWaitingTaskDoesNotRunOnAFormerLeader(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, _, nodes := leased(t, nil)
		leader, waiting := nodes[0], make(chan error, 1)
		_, err := onLeader(t.Context(), leader.base, func(context.Context) (any, error) {
			go func() {
				_, err := leader.serveAsLeader(t.Context(), methodTransfer, []byte(leader.id))
				waiting <- err
			}()
			time.Sleep(pollInterval)
			return nil, leader.leadership.transferTo(leader.entryOf(nodes[1].id), "a test")
		})
		if late := <-waiting; err != nil || !errors.Is(late, errAgain) {
			t.Errorf("the transfer: %v; the request behind it: %v", err, late)
		}
	})
}
