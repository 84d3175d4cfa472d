package peers_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
)

func TestPollersShareNewAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		answer := make(chan struct{})
		node := peers.Sharing(nodetest.New(func(_, method string, body []byte) ([]byte, error) {
			if method != peers.Services {
				return nil, nil
			}
			number := calls.Add(1)
			<-answer
			return append([]byte{byte(number)}, body...), nil
		}))
		ask := func(question string) {
			before := calls.Load()
			got, err := node.Call(t.Context(), "d2", peers.Services, []byte(question))
			if err != nil || int32(got[0]) <= before || string(got[1:]) != question {
				t.Errorf("%s, after %d calls: %q, %v", question, before, got, err)
			}
		}
		for i := range 100 {
			go ask([]string{"even", "odd"}[i%2])
			synctest.Wait()
		}
		if _, err := node.Call(t.Context(), "d2", peers.Applied, nil); err != nil || calls.Load() != 2 {
			t.Errorf("%d calls at once, want 2; a write's request: %v", calls.Load(), err)
		}
		close(answer)
		if synctest.Wait(); calls.Load() != 4 {
			t.Errorf("%d calls in all, want 4", calls.Load())
		}
	})
}

func TestNobodySharesAnotherCallersEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s peers.Shared[int]
		answer := make(chan struct{})
		ask := func(ctx context.Context) {
			_, err := s.Ask(ctx, "", func() (int, error) {
				select {
				case <-answer:
				case <-ctx.Done():
				}
				return 0, ctx.Err()
			})
			if err != ctx.Err() {
				t.Errorf("error %v, but its own is %v", err, ctx.Err())
			}
		}
		impatient, leave := context.WithCancel(t.Context())
		for _, ctx := range []context.Context{t.Context(), t.Context(), impatient, t.Context(), impatient} {
			go ask(ctx)
			synctest.Wait()
		}
		leave()
		synctest.Wait()
		close(answer)
		synctest.Wait()
	})
}
