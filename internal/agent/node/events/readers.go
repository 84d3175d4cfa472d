package events

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Since returns the events after position that the Log still holds, oldest first, and the position of the last
// event. Position 0 is before all events.
func (e *Log) Since(position int) (list []api.Event, newest int) {
	list, _, newest = e.After(position)
	return list, newest
}

// After is Since with the position of each event. Positions have holes where changes of the table were dropped.
func (e *Log) After(position int) (list []api.Event, positions []int, newest int) {
	stored, newest := e.since(position)
	for _, one := range stored {
		list = append(list, one.Event)
		positions = append(positions, one.position)
	}
	return list, positions, newest
}

// Expired returns the position of the last event that was dropped, apart from changes of the table.
func (e *Log) Expired() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.expired
}

// Lines implements Source.
func (e *Log) Lines(after int) (lines []byte, newest int) {
	list, newest := e.since(after)
	for _, one := range list {
		lines = append(lines, one.line...)
	}
	return lines, newest
}

// Number returns the number in the id of the newest event, or 0.
func (e *Log) Number() int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.number
}

// Added returns a channel that is closed at the next event. To miss none, call it before Since.
func (e *Log) Added() <-chan struct{} { return e.added.Next() }

// Former returns the position of the last event of previous runs.
func (e *Log) Former() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.former
}

// Outliving returns a context that ends the given time after ctx, or when end is called. It gives a reader time for
// the last events.
func Outliving(ctx context.Context, by time.Duration) (life context.Context, end func()) {
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(by, cancel) })
	return life, func() { stop(); cancel() }
}
