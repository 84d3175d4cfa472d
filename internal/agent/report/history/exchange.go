package history

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

const (
	// askTimeout is how long a member may take for one answer. It also limits the error of a converted time.
	askTimeout = time.Second
	// pageSpans is the number of spans in one answer.
	pageSpans = 250
)

// A Request asks a member for the spans that have changed there, whoever has written them.
type Request struct {
	// Run and Edition are those of its last Answer.
	Run     string `json:"run,omitempty"`
	Edition int    `json:"edition,omitempty"`
	// News asks it to fetch the sender's spans first. Only one who asks can tell the age of an answer, and so convert its times.
	News bool `json:"news,omitempty"`

	// horizon is that of the last Answer.
	horizon time.Time
}

// An Answer has times by the clock that showed Now.
type Answer struct {
	Run     string       `json:"run"`
	Edition int          `json:"edition"`
	More    bool         `json:"more,omitempty"`
	Now     time.Time    `json:"now"`
	Spans   []spans.Span `json:"spans"`
	// Horizon is the time before which the member has dropped spans.
	Horizon time.Time `json:"horizon,omitzero"`
	// After a reboot, times before Seam are by the clock of an earlier boot, plus Moved.
	Seam  time.Time     `json:"seam,omitzero"`
	Moved time.Duration `json:"moved,omitempty"`
	// Event is the number of the member's newest event.
	Event int64 `json:"event"`
}

// Answer handles the request peers.Spans from the member with that id.
func (k *Keeper) Answer(ctx context.Context, from string, q Request) Answer {
	if q.News {
		members := k.Node.State().Members
		if i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == from }); i >= 0 {
			// After a failure, the next exchange brings the news.
			_ = k.fetch(ctx, members[i], false)
		}
	}
	a := Answer{Event: k.Events.Number()}
	k.store.edit(func(b *book) {
		if b.running != nil && b.running.Ending == spans.Open {
			b.prove(b.running, b.present)
		}
		if q.Run != b.run {
			q.Edition = 0
		}
		a.Seam, a.Moved = b.seam(), min(b.downtime, 0)
		list := b.since(q.Edition)
		a.Run, a.Edition, a.Now, a.Horizon, a.More = b.run, q.Edition, b.present, b.horizon, len(list) > pageSpans
		for _, e := range list[:min(len(list), pageSpans)] {
			a.Spans, a.Edition = append(a.Spans, e.Span), e.edition
		}
	})
	return a
}

// exchange copies what the members know. With news, they also copy from this node. The copies reach at least to now.
func (k *Keeper) exchange(ctx context.Context, news bool) (now time.Time, members []spans.Member) {
	now, state := k.store.now(), k.Node.State()
	others := slices.DeleteFunc(slices.Clone(state.Members), func(m cluster.Member) bool { return m.Local || m.Waiting != "" })
	members = make([]spans.Member, len(others))
	var asking sync.WaitGroup
	for i, m := range others {
		asking.Go(func() {
			err := reply.ErrNoContact
			if !m.Reachable {
				err = errors.New("cannot be reached")
			} else if !reply.NoContact(state, m) {
				err = k.fetch(ctx, m, news)
			}
			members[i] = spans.Member{Name: m.Name, Witness: m.Witness}
			if err != nil {
				members[i].Silent = err.Error()
			}
		})
	}
	asking.Wait()
	var current []string
	for _, m := range members {
		if m.Silent == "" {
			current = append(current, m.Name)
		}
	}
	k.store.edit(func(b *book) {
		b.current, b.news = current, b.news || !slices.Equal(current, b.current)
		for id := range b.offsets {
			if state.Joined && !slices.ContainsFunc(others, func(m cluster.Member) bool { return m.ID == id }) {
				delete(b.offsets, id)
				k.next.Delete(id)
			}
		}
	})
	return now, append(members, spans.Member{Name: k.Name})
}

// fetch copies the spans and the events of a member. It takes all pages or none, because a missing span is a gap.
func (k *Keeper) fetch(ctx context.Context, m cluster.Member, news bool) error {
	known, _ := k.next.Load(m.ID)
	last, _ := known.(Request)
	next := last
	var list []spans.Span
	for range 2 * maxSpans / pageSpans {
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		next.News = news && list == nil
		asked := time.Now()
		a, err := peers.Call[Answer](ctx, k.Node, m.ID, peers.Spans, next)
		if err != nil {
			return err
		}
		list, next = append(list, a.Spans...), Request{Run: a.Run, Edition: a.Edition, horizon: a.Horizon}
		if a.More {
			continue
		}
		k.store.edit(func(b *book) {
			c := b.conversion(m.ID, a, asked, a.Run != last.Run)
			b.merge(list, c)
			// A horizon is converted only once, because a wrong clock after a boot would move it over the whole record.
			if !a.Horizon.Equal(last.horizon) {
				b.forget(c.of(a.Horizon), list)
			}
		})
		k.next.Store(m.ID, next)
		return k.Collector.Copy(ctx, m, a.Event)
	}
	return errors.New("its record is too long")
}
