// Package history keeps the record of service: it writes this node's spans, exchanges all spans with the other members,
// stores them, and records the events of outages. Package spans says what they mean.
//
// The record needs no raft. This package only observes, so nothing waits for it.
//
// Each node keeps its own spans on disk, with copies of the others'. An owner records those for which status.Prover has
// proof of service.
//   - A node announces a span's start or end at once, and otherwise the members copy every 10 s. An open span therefore
//     lasts until its author was last heard, which its successor records.
//   - If only traffic has shown an outage, the next owner learns of it from the record, and continues it until a client
//     gets through.
//   - A check or a port needs seconds for its verdict. hindsight.go then takes back the service that the verdict
//     disproves, even on a former owner.
//   - services.go writes a span for each service that fails. Like all spans, it reaches every member and its disk.
//   - Whoever copies a span converts its times to its own clock, and moves them when that clock is set.
//
// The causes of an outage come from internal/agent/report/status/topics.go, and pass causes.go and
// internal/model/spans/causes.go.
package history

import (
	"context"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// lookPause limits the looks that changes of the table or the VIPs cause.
	lookPause = 250 * time.Millisecond
	// pushDelay keeps an exchange out of the move that has caused it, and lets the groups of that move share it.
	pushDelay = 100 * time.Millisecond
	// copyDelay follows an event of this node. By then a move is over, and the other side has recorded it.
	copyDelay = time.Second
)

// Config holds what a Keeper needs.
type Config struct {
	Name, DataDir string
	Node          peers.Node
	Events        *events.Log
	Collector     *events.Collector
	Logger        *slog.Logger
	// Look examines this director, which is the owner of some groups. It is nil on a witness, as are Tracked and VIPs.
	Look func(owned []string, now time.Time) Look
	// These signal the next change of the cluster or its table, of a tracked check, and of the VIPs.
	Changed, Tracked, VIPs func() <-chan struct{}
	// Hooks signals their progress. It may be nil.
	Hooks func() <-chan struct{}
	// Clock replaces this host's clocks in tests.
	Clock *Clock
}

// A Keeper keeps the record of one node.
type Keeper struct {
	Config
	store *store
	file  *events.File
	// inUse is the last Look.InUse. It is nil until the table is known, and on a witness.
	inUse atomic.Pointer[map[string]bool]
	// next has the next Request for the id of each other member.
	next    sync.Map
	records peers.Shared[spans.Record]
}

// Open reads the record from the data directory. A damaged file costs the spans that no member has a copy of.
func Open(c Config) *Keeper {
	never := func() <-chan struct{} { return nil }
	if c.Hooks == nil {
		c.Hooks = never
	}
	if c.Look == nil {
		c.Look, c.Tracked, c.VIPs = func([]string, time.Time) Look { return Look{} }, never, never
	}
	if c.Clock == nil {
		c.Clock = hostClock()
	}
	path := filepath.Join(c.DataDir, fileName)
	k := &Keeper{Config: c, store: openStore(path, c.Name, *c.Clock, c.Logger)}
	k.file = events.NewFile(path, k.store, c.Logger)
	k.file.Touch = true
	return k
}

// Run keeps the record until recording ends, which is after the node's last event. ctx ends when the node begins to stop.
func (k *Keeper) Run(ctx, recording context.Context) error {
	var parts sync.WaitGroup
	defer parts.Wait()
	writing, written := context.WithCancel(context.WithoutCancel(ctx))
	parts.Go(func() { defer written(); k.observe(ctx, recording) })
	parts.Go(func() { k.share(ctx, recording) })
	return k.file.Run(writing)
}

// observe writes this node's spans.
func (k *Keeper) observe(ctx, recording context.Context) {
	w, position := newWriter(), k.Events.Former()
	for {
		added, tracked, changed, moved, hooked := k.Events.Added(), k.Tracked(), k.Changed(), k.VIPs(), k.Hooks()
		last := recording.Err() != nil
		var fresh []api.Event
		fresh, position = k.Events.Since(position)
		o := observation{events: eventsOf(fresh), last: last, others: k.Collector.Others()}
		if ctx.Err() == nil {
			o.cluster = k.Node.State()
		}
		o.Look = k.Look(w.owned(o.events), time.Now())
		if o.InUse != nil {
			k.inUse.Store(&o.InUse)
		}
		var pace time.Duration
		k.store.edit(func(b *book) { pace = w.write(b, o) })
		if last {
			return
		}
		due := time.After(quiet.UntilBeat(pace))
		for waits := true; waits; {
			waits = false
			select {
			case <-recording.Done():
			case <-added:
			case <-tracked:
			case <-hooked:
			case <-due:
			case <-changed:
				waits = true
			case <-moved:
				waits = true
			}
			if waits {
				changed, moved, due = nil, nil, time.After(quiet.UntilBeat(lookPause))
			}
		}
	}
}

// share exchanges the record with the other members, and records the events that outages lack.
func (k *Keeper) share(ctx, recording context.Context) {
	// Events count as well, because they stand in for the spans of anycast groups and of old releases.
	changed, copied := k.store.Added(), k.Collector.Copied()
	written := k.store.written.Next()
	for waits := true; recording.Err() == nil; {
		added, next := k.Events.Added(), k.store.written.Next()
		push := closed(written)
		written = next
		now, members := k.exchange(recording, push)
		if (waits || closed(changed) || closed(copied)) && ctx.Err() == nil {
			changed, copied = k.store.Added(), k.Collector.Copied()
			waits = k.tell(k.record(now, members))
		}
		if !waits {
			select {
			case <-recording.Done():
			case <-time.After(quiet.UntilBeat(spans.CopyInterval)):
				continue
			case <-changed:
			case <-written:
			case <-added:
			}
		}
		select {
		case <-recording.Done():
		case <-time.After(copyDelay):
		case <-written:
			notify.Sleep(recording, pushDelay)
		}
	}
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Record returns all that this node knows, after it has asked the other members. The caller must not modify it.
func (k *Keeper) Record(ctx context.Context) spans.Record {
	// A caller that gives up must not make the members look silent.
	ctx = context.WithoutCancel(ctx)
	record, _ := k.records.Ask(ctx, "", func() (spans.Record, error) {
		_, members := k.exchange(ctx, false)
		return k.record(k.store.now(), members), nil
	})
	return record
}

func (k *Keeper) record(now time.Time, members []spans.Member) spans.Record {
	r := spans.Record{Now: now, Members: members, Events: eventsOf(k.Collector.Known())}
	r.Spans, r.Horizon = k.store.all()
	r.Groups = k.groups(r.Spans)
	return r
}

// groups returns those with one owner. Without the table, it takes all that have spans, among which are their removals.
func (k *Keeper) groups(list []spans.Span) []string {
	if inUse := k.inUse.Load(); inUse != nil {
		return slices.Sorted(maps.Keys(*inUse))
	}
	served := map[string]bool{}
	for _, s := range list {
		if s.Kind == spans.Serving {
			served[s.Group] = true
		}
	}
	return slices.Sorted(maps.Keys(served))
}

func eventsOf(list []api.Event) []spans.Event {
	converted := make([]spans.Event, len(list))
	for i, e := range list {
		converted[i] = spans.Event{
			Number: api.EventNumber(e.ID), Time: e.Time, Since: e.Since, Took: time.Duration(e.TotalMS) * time.Millisecond, Term: e.Term,
			Node: e.Node, Kind: e.Kind, Cause: e.Cause, Former: e.Former, From: e.From, To: e.To, Groups: e.Groups, OneOwner: e.OneOwner,
		}
	}
	return converted
}
