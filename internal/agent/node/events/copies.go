package events

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	copiesFile = "events-of-others"
	// maxCopiesFile is how much of that file is read.
	maxCopiesFile = 64 << 20
	// maxFormer is the number of former members whose events are kept.
	maxFormer = 8
)

// copies has the events of other nodes, by name. They are needed most when a node is down, or gone.
type copies struct {
	added notify.Change

	mu   sync.Mutex
	logs map[string]*copied
}

type copied struct {
	*Log
	// written is the position of the last event that the File has taken.
	written int
}

// OpenCopies reads the copies from dir, and returns the File that keeps them there. It must be called before c is used.
func (c *Collector) OpenCopies(dir string) *File {
	path := filepath.Join(dir, copiesFile)
	list, _, _ := ReadFile(path, maxCopiesFile, isEvent, c.events.log)
	c.copies.add(list, c.events.log)
	return NewFile(path, &c.copies, c.events.log)
}

// Copy fetches the events of m that the copy lacks. newest is the number of its last event, or 0 if that is not known.
func (c *Collector) Copy(ctx context.Context, m cluster.Member, newest int64) error {
	var known int64
	if kept := c.copies.of(m.Name); kept != nil {
		known = kept.Number()
	}
	if newest != 0 && newest <= known {
		return nil
	}
	list, err := c.memberEvents(ctx, m, Request{After: known, Limit: maxEvents})
	if len(list) > 0 {
		c.copies.add(list, c.events.log)
		c.copies.trim(c.node.State().Members)
	}
	return err
}

// Copied returns a channel that is closed when a copy has a new event.
func (c *Collector) Copied() <-chan struct{} { return c.copies.Added() }

// Others returns the names of the nodes of whose events there is a copy.
func (c *Collector) Others() []string { return c.copies.names() }

// Known returns this node's events and all copies.
func (c *Collector) Known() []api.Event {
	list := c.events.last(0, maxEvents)
	for _, name := range c.copies.names() {
		list = append(list, c.copies.last(name, 0, maxEvents)...)
	}
	return list
}

// add appends those events that are newer than the copy of their node.
func (c *copies) add(list []api.Event, log *slog.Logger) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.logs == nil {
		c.logs = map[string]*copied{}
	}
	for i, e := range list {
		if c.logs[e.Node] == nil {
			c.logs[e.Node] = &copied{Log: &Log{log: log}}
		}
		if kept := c.logs[e.Node]; api.EventNumber(e.ID) > kept.Number() {
			kept.restore(list[i : i+1])
			c.added.Tell()
		}
	}
}

// trim forgets the former members that have been gone longest.
func (c *copies) trim(members []cluster.Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	former := slices.DeleteFunc(slices.Collect(maps.Keys(c.logs)), func(name string) bool {
		return slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Name == name })
	})
	slices.SortFunc(former, func(a, b string) int { return cmp.Compare(c.logs[a].Number(), c.logs[b].Number()) })
	for _, name := range former[:max(0, len(former)-maxFormer)] {
		delete(c.logs, name)
	}
}

func (c *copies) names() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.logs))
}

func (c *copies) of(name string) *copied {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.logs[name]
}

func (c *copies) last(name string, after int64, limit int) []api.Event {
	if kept := c.of(name); kept != nil {
		return kept.last(after, limit)
	}
	return nil
}

// Added implements Source.
func (c *copies) Added() <-chan struct{} { return c.added.Next() }

// Lines implements Source for a single reader, whose position in each copy it remembers.
func (c *copies) Lines(after int) (lines []byte, newest int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, kept := range c.logs {
		if after == 0 {
			kept.written = 0
		}
		more, written := kept.Lines(kept.written)
		lines, kept.written = append(lines, more...), written
	}
	return lines, after + 1
}
