package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// A Declaration is what another node has last said that it needs.
type Declaration struct {
	ID, Name string
	Declares string // see Config
}

// Declarations returns those of the other nodes that have one, sorted by id. A member counts even while it is down, also
// after a restart of this node. Declarations does not block.
func (n *Node) Declarations() []Declaration { return slices.Clone(n.raft.roster().declarations) }

// AskDeclarations is like Declarations, but asks the other directors first, because their last hellos may be older than
// a change that an operator has just made. It waits for half a second at most.
func (n *Node) AskDeclarations(ctx context.Context) []Declaration {
	var (
		mu      sync.Mutex
		wg      sync.WaitGroup
		answers = map[string]hello{}
	)
	maps.Copy(answers, n.book.lastAnswers())
	for _, e := range n.book.list() {
		if e.ID != n.id && !e.Witness {
			wg.Go(func() {
				if h, err := n.greet(ctx, e); err == nil {
					mu.Lock()
					defer mu.Unlock()
					answers[e.ID] = h
				}
			})
		}
	}
	wg.Wait()
	return n.raft.declarations(answers)
}

func (s *raftState) declarations(answers map[string]hello) (list []Declaration) {
	add := func(e entry) {
		if e.ID != s.self.ID && e.Declares != "" && !slices.ContainsFunc(list, func(d Declaration) bool { return d.ID == e.ID }) {
			list = append(list, Declaration{e.ID, cmp.Or(e.Name, e.ID), e.Declares})
		}
	}
	s.book.mu.Lock()
	defer s.book.mu.Unlock()
	for id, e := range s.book.entries {
		if _, answered := answers[id]; !answered {
			add(e)
		}
	}
	for h := range maps.Values(answers) {
		add(h.entry)
	}
	if len(s.book.entries) == 0 { // a node that has just joined has no book yet
		for h := range maps.Values(answers) {
			for _, e := range h.Members {
				add(e)
			}
		}
	}
	slices.SortFunc(list, func(a, b Declaration) int { return strings.Compare(a.ID, b.ID) })
	return list
}

// A declarer remembers when this node's declaration has last changed.
type declarer struct {
	mu   sync.Mutex
	last entry
}

// declare adds the current declaration to e.
func (d *declarer) declare(cfg *Config, e *entry) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if cfg.Declares != nil {
		e.Declares = cfg.Declares()
	}
	if e.Declared = d.last.Declared; e.Declared == 0 || e.Declares != d.last.Declares {
		e.Declared = max(time.Now().UnixMilli(), e.Declared+1)
	}
	d.last = *e
}
