package timing

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestHeavyWorkLeavesAProcessor(t *testing.T) {
	if procs := runtime.GOMAXPROCS(0); cap(turns) >= max(procs, 2) {
		t.Errorf("%d turns on %d processors", cap(turns), procs)
	}
}

func TestLanesAlternate(t *testing.T) {
	defer func(all chan struct{}) { turns = all }(turns)
	synctest.Test(t, func(t *testing.T) {
		turns = make(chan struct{}, 1)
		order, next := "", make(chan struct{})
		queue := func(ctx context.Context, name string) {
			go func() { _ = InTurn(ctx, func() error { <-next; order += name; return nil }) }()
			synctest.Wait()
		}
		polls := NewLane().With(t.Context())
		for range 4 {
			queue(polls, "p")
		}
		late, cancel := context.WithTimeout(NewLane().With(t.Context()), -time.Second)
		defer cancel()
		queue(late, "S")
		gone, leave := context.WithCancel(polls)
		leave()
		if err := InTurn(gone, nil); !errors.Is(err, context.Canceled) {
			t.Errorf("a client that is gone: %v", err)
		}
		for range 5 {
			next <- struct{}{}
			synctest.Wait()
		}
		if order != "ppSpp" {
			t.Errorf("order %s, want ppSpp", order)
		}
	})
}
