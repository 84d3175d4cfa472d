package timing

import (
	"context"
	"errors"
	"runtime"
)

// turns has one element for each piece of heavy work in progress in this process.
var turns = make(chan struct{}, max(runtime.GOMAXPROCS(0)/2, 1))

// A Lane is a queue for heavy work: work that only computes, and whose cost grows with the table. Go's scheduler has no
// priorities, so each busy goroutine delays each step of a lease's renewal by up to 10 ms. Heavy work therefore
// takes turns on half of the processors. The lanes alternate, so a long queue delays no other lane.
type Lane struct {
	front chan struct{} // size 1: the work that waits for the next turn
}

// NewLane returns an empty Lane.
func NewLane() *Lane { return &Lane{front: make(chan struct{}, 1)} }

type laneKey struct{}

// otherLane is for contexts without a lane, such as those of other agents' requests.
var otherLane = NewLane()

// With returns a context whose heavy work waits in l.
func (l *Lane) With(ctx context.Context) context.Context { return context.WithValue(ctx, laneKey{}, l) }

// InTurn returns the result of work when it is the turn of ctx, or an error if ctx is canceled first. work must not
// wait for the network, nor call InTurn. InTurn ignores a deadline: under load, a late answer is better than none.
func InTurn(ctx context.Context, work func() error) error {
	l, ok := ctx.Value(laneKey{}).(*Lane)
	if !ok {
		l = otherLane
	}
	if err := enter(ctx, l.front); err != nil {
		return err
	}
	err := enter(ctx, turns)
	<-l.front
	if err != nil {
		return err
	}
	defer func() { <-turns }()
	return work()
}

func enter(ctx context.Context, queue chan<- struct{}) error {
	select {
	case queue <- struct{}{}:
		return nil
	case <-ctx.Done():
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	queue <- struct{}{}
	return nil
}
