package events

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/metrics"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
)

const (
	maxEvents     = 1000    // that a node remembers
	maxEventBytes = 1 << 20 // of all remembered events, as JSON
	maxCause      = 1000    // bytes
	// minChanges is the room that the kind TableChanged has in a full Log.
	minChanges = 100
)

// The kinds of event. Later versions may add kinds; programs must ignore unknown ones.
const (
	Started             = "started"
	Stopping            = "stopping"
	Active              = "active"
	Standby             = "standby"
	Leader              = "leader" // only on a witness, which is neither active nor standby
	Follower            = "follower"
	Holding             = "holding" // without a quorum
	Quorum              = "quorum"  // the end of holding
	Alone               = "alone"   // half of a pair serves without a majority
	AloneEnded          = "alone-ended"
	Stretched           = "stretched" // the lease is longer than usual, because of overload
	StretchEnded        = "stretch-ended"
	FenceRebuilt        = "fence-rebuilt"
	FenceLapsed         = "fence-lapsed" // it shut during a valid lease
	AddressRestored     = "address-restored"
	ForeignAnnouncement = "foreign-announcement"

	Serving   = "serving" // a group; Active and Standby are those of the default group
	Reserve   = "reserve" // only an anycast group
	Withdrawn = "withdrawn"

	ServersDown = "servers-down" // only on the active director
	ServersUp   = "servers-up"

	Fault        = "fault"
	FaultEnded   = "fault-ended"
	ServicesDown = "services-down" // too few of their servers are healthy; only on the active director
	ServicesUp   = "services-up"

	TableChanged = "table-changed" // only on the node that received the change, like the next two
	VIPsAdded    = "vips-added"
	VIPsRemoved  = "vips-removed"

	RolledBack = "rolled-back" // a change to the table was not confirmed in time
	Restored   = "restored"    // a backup; only on the node that received it
	Repaired   = "repaired"    // this node's replicated state was replaced

	Reloaded     = "reloaded" // the configuration file
	ReloadFailed = "reload-failed"

	VoteMoved = "vote-moved" // from a voter to a non-voter; only on the leader

	// LevelRaised is recorded by the node that raises the feature level, if that rules out a downgrade.
	LevelRaised = "level-raised"

	// ConntrackEnlarged is recorded by a director whose conntrack table has become too small for source NAT.
	ConntrackEnlarged = "conntrack-enlarged"

	Recovered  = "recovered"  // this half of a pair has left its dead peer behind
	Superseded = "superseded" // this node is that peer
)

// Log holds the newest events of this node, including those from previous runs of its agent. A File keeps
// them on disk, and each event is also logged.
//
// Any number of readers can follow the events: since returns the events after a position, and added signals the
// next one. A reader that falls behind by more than maxEvents misses the oldest. Nothing is queued for a reader,
// and Add never waits for one.
type Log struct {
	node     string
	log      *slog.Logger
	recorder *metrics.Recorder // of role changes
	added    notify.Change
	alive    time.Time // the last sign of life of the previous run; zero: none

	mu     sync.Mutex
	list   []event // oldest first, at most maxEvents and maxEventBytes
	size   int     // bytes of their lines
	newest int     // position of the last event in list, counted from 1 since the agent started
	former int     // position of the last event of previous runs
	number int64   // in the id of the last event in list
	// changes counts the kind TableChanged in list. expired is the position of the last event of another kind that was dropped.
	changes, expired int
}

// NewLog returns the empty Log of the node with that name.
func NewLog(node string, recorder *metrics.Recorder, log *slog.Logger) *Log {
	return &Log{node: node, log: log, recorder: recorder}
}

// An event is an api.Event with its line in the File, and its position.
type event struct {
	api.Event
	line     []byte
	position int
}

// Add remembers an event and logs it. The caller sets Kind and Cause. Add sets Node and ID, and Time if
// it is zero. It may be called from any goroutine and does not block.
func (e *Log) Add(event api.Event) {
	event.Node = e.node
	if event.Time.IsZero() {
		event.Time = time.Now()
	}
	if event.Kind == Started {
		event.Since = e.alive
	}
	event.Time, event.Since = stamp(event.Time), stamp(event.Since)
	event.Cause = withoutArguments(event) // it may quote why another member has stepped down
	event.Cause = shorten.Text(event.Cause, maxCause, "")
	e.mu.Lock()
	// The number increases even if the clock was set back, or the history was lost.
	e.number = max(e.number+1, time.Now().UnixMicro())
	event.ID = fmt.Sprintf("%s-%d", e.node, e.number)
	e.remember(event)
	e.mu.Unlock()
	e.added.Tell()
	log := e.log.Info
	switch event.Kind {
	case api.EventOutage:
		log = e.log.Warn
	case Active:
		e.recorder.Active(time.Duration(event.TotalMS) * time.Millisecond)
	case Standby:
		e.recorder.Standby()
	}
	args := []any{"event", event.Kind, "cause", event.Cause}
	if event.Term != 0 {
		args = append(args, "term", event.Term)
	}
	if len(event.Steps) > 0 {
		args = append(args, "steps", event.StepsText(), "total", time.Duration(event.TotalMS)*time.Millisecond)
	}
	log("event", args...)
}

func stamp(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// withoutArguments returns the cause without the arguments and queries with which an older release names tracked objects.
// The caller's reason stays whole: a bug report finds it in the cause by its text.
func withoutArguments(e api.Event) string {
	cause := strings.TrimSuffix(e.Cause, e.Reason)
	return withheld.Older(cause) + e.Cause[len(cause):]
}

// remember appends an event to the list and drops the oldest events beyond its limits. The
// caller holds e.mu.
func (e *Log) remember(added api.Event) {
	line, err := json.Marshal(added)
	if err != nil { // JSON has no times after the year 9999
		e.log.Error("an event was lost", "event", added.Kind, "error", err)
		return
	}

	e.newest++
	e.list = append(e.list, event{added, append(line, '\n'), e.newest})
	e.size += len(line) + 1
	if added.Kind == TableChanged {
		e.changes++
	}
	for len(e.list) > maxEvents || e.size > maxEventBytes {
		e.dropOne()
	}
}

// dropOne makes room. A program that keeps changing the table must not push out the failovers.
func (e *Log) dropOne() {
	i := 0
	if e.changes > minChanges {
		i = slices.IndexFunc(e.list, func(one event) bool { return one.Kind == TableChanged })
	}

	if e.list[i].Kind == TableChanged {
		e.changes--
	} else {
		e.expired = e.list[i].position
	}
	e.size -= len(e.list[i].line)
	e.list = slices.Delete(e.list, i, i+1)
}

// restore adds the events from previous runs, or those of another member, oldest first. It must not follow Add.
func (e *Log) restore(list []api.Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, former := range list {
		former.Cause = withoutArguments(former)
		e.remember(former)
		e.number = max(e.number, api.EventNumber(former.ID))
	}
	e.former = e.newest
}

// StartCause returns the cause of the event Started. It says how the previous run ended if that run recorded
// no shutdown event.
func (e *Log) StartCause() string {
	const started = "the agent was started"
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, former := range slices.Backward(e.list) {
		switch former.Kind {
		case Stopping:
			return started
		case Started:
			if booted := time.Now().Add(-boottime.Now()); e.list[len(e.list)-1].Time.Before(booted) {
				return started + "; its previous run ended without a clean stop: its host went down, or it was killed"
			}
			return started + "; its previous run ended without a clean stop: it was killed, or crashed"
		}
	}
	return started
}

// last returns the newest events, at most limit, oldest first. If after is not 0, it is the number of an
// earlier event, and last returns only later ones.
func (e *Log) last(after int64, limit int) []api.Event {
	e.mu.Lock()
	defer e.mu.Unlock()
	begin := slices.IndexFunc(e.list, func(one event) bool { return after == 0 || api.EventNumber(one.ID) > after })
	if begin < 0 {
		return []api.Event{}
	}
	newest := e.list[max(begin, len(e.list)-limit):]
	list := make([]api.Event, len(newest))
	for i := range newest {
		list[i] = newest[i].Event
	}
	return list
}

// since returns the events after position that the list still holds, oldest first, and the
// position of the last event. Position 0 is before all events. To wait for the next event,
// call added.Next before since.
func (e *Log) since(position int) (list []event, newest int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	first, _ := slices.BinarySearchFunc(e.list, position+1, func(one event, wanted int) int { return one.position - wanted })
	return slices.Clone(e.list[first:]), e.newest
}
