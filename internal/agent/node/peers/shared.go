package peers

import (
	"context"
	"slices"
	"sync"
	"time"
)

// maxAsked is the number of questions of one kind that are under way at once. Each needs a connection, and the TLS
// handshakes for a few hundred API clients would starve the lease.
const maxAsked = 2

// A Shared limits the questions of one kind. Those who wait with the same question share one answer. It is asked for
// after all of them have arrived, so it is as new as an answer of their own. The zero value is ready for use.
type Shared[T any] struct {
	mu      sync.Mutex
	asked   chan struct{}          // one element for each question under way
	waiting map[string]*sharing[T] // by question
}

type sharing[T any] struct {
	done   chan struct{}
	answer T
	err    error
	valid  bool // for all who wait: the context of the one who asked has not cut it short
}

// Ask returns the result of ask, or of another caller's ask for the same question. The caller must not change it.
// If ctx ends while Ask waits, it calls ask at once, for its error.
func (s *Shared[T]) Ask(ctx context.Context, question string, ask func() (T, error)) (T, error) {
	for {
		shared, first := s.join(question)
		if first {
			return s.lead(ctx, question, shared, ask)
		}
		select {
		case <-shared.done:
			if shared.valid {
				return shared.answer, shared.err
			}
		case <-ctx.Done():
			return ask()
		}
	}
}

func (s *Shared[T]) join(question string) (shared *sharing[T], first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting == nil {
		s.asked, s.waiting = make(chan struct{}, maxAsked), map[string]*sharing[T]{}
	}
	if first = s.waiting[question] == nil; first {
		s.waiting[question] = &sharing[T]{done: make(chan struct{})}
	}
	return s.waiting[question], first
}

func (s *Shared[T]) lead(ctx context.Context, question string, shared *sharing[T], ask func() (T, error)) (T, error) {
	defer close(shared.done)
	select {
	case s.asked <- struct{}{}:
		defer func() { <-s.asked }()
	case <-ctx.Done():
	}
	s.mu.Lock()
	delete(s.waiting, question)
	s.mu.Unlock()
	shared.answer, shared.err = ask()
	deadline, limited := ctx.Deadline() // a connection may notice it before ctx does
	shared.valid = ctx.Err() == nil && (!limited || time.Now().Before(deadline))
	return shared.answer, shared.err
}

// polled are the requests that change nothing, and that programs repeat.
var polled = []string{Events, Health, Services}

// maxKinds is more than the polled requests to all members. Only members that have left can exceed it.
const maxKinds = 256

// Sharing returns node with a Shared for each polled request to each member.
func Sharing(node Node) Node { return &sharingNode{Node: node, kinds: map[[2]string]*Shared[[]byte]{}} }

type sharingNode struct {
	Node
	mu    sync.Mutex
	kinds map[[2]string]*Shared[[]byte] // by id and method
}

// Call implements Node.
func (n *sharingNode) Call(ctx context.Context, id, method string, body []byte) ([]byte, error) {
	call := func() ([]byte, error) { return n.Node.Call(ctx, id, method, body) }
	if !slices.Contains(polled, method) {
		return call()
	}
	return n.kind([2]string{id, method}).Ask(ctx, string(body), call)
}

func (n *sharingNode) kind(key [2]string) *Shared[[]byte] {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.kinds[key] == nil {
		if len(n.kinds) >= maxKinds {
			clear(n.kinds)
		}
		n.kinds[key] = &Shared[[]byte]{}
	}
	return n.kinds[key]
}
