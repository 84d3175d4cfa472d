package replica

import "time"

// A stopwatch measures the age of things in the replicated state. Every node runs it, so that a new leader can continue.
//
// A node that is up to date counts from the moment it learns of a thing. The nodes' clocks therefore do not matter.
// Only a node that has started since then uses the stored time.
type stopwatch[K comparable] struct {
	began map[K]time.Time // nil = no look yet
}

// look starts to measure the new things in stored, which has their stored times, and forgets those that are gone.
func (w *stopwatch[K]) look(stored map[K]time.Time, now time.Time) {
	began := make(map[K]time.Time, len(stored))
	for k, at := range stored {
		switch earlier, known := w.began[k]; {
		case known:
			began[k] = earlier
		case w.began == nil:
			// A time that is derived from now has a monotonic reading.
			began[k] = now.Add(-max(now.Sub(at), 0))
		default:
			began[k] = now
		}
	}
	w.began = began
}

// left returns the time until k, which was in the last look, reaches that age.
func (w *stopwatch[K]) left(k K, age time.Duration, now time.Time) time.Duration {
	return w.began[k].Add(age).Sub(now)
}
