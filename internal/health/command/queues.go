package command

import "sync"

// queues lets one command run at a time for each name. Only names with a request take memory.
type queues struct {
	mu     sync.Mutex
	byName map[string]*queue
}

type queue struct {
	running  chan struct{} // one element while a command runs
	requests int
}

// enter returns the channel that has an element while a command for name runs. It is valid until leave is called.
func (all *queues) enter(name string) (running chan struct{}, leave func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byName == nil {
		all.byName = map[string]*queue{}
	}
	q := all.byName[name]
	if q == nil {
		q = &queue{running: make(chan struct{}, 1)}
		all.byName[name] = q
	}
	q.requests++
	return q.running, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		if q.requests--; q.requests == 0 {
			delete(all.byName, name)
		}
	}
}
