package history

import (
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// listenTime is how long a new run takes to hear the members that are there.
const listenTime = 3 * time.Second

// absences records which members this node does not hear, and which have come or left.
type absences struct {
	// silences has the open Silence about each node; nil: the run has not listened long enough.
	silences map[string]*entry
	// heard has the members that this run has heard. If only by their beacons, it says when that was last.
	heard map[string]time.Time
	// answered has those of them that have answered a request.
	answered map[string]bool
	// names has the members of the last look for removals.
	names []string
	// unconnected is since when the peer is heard only by its beacons, or zero. noted means that this needs no more span.
	unconnected time.Time
	noted       bool
}

// write takes an observation, and returns the interval at which it wants the next ones.
func (a *absences) write(b *book, o observation) time.Duration {
	pace := spans.CopyInterval
	if !o.cluster.Joined {
		return pace
	}
	if a.heard == nil {
		a.heard = map[string]time.Time{}
		a.answered = map[string]bool{}
	}
	silent, names := map[string]cluster.Member{}, []string{}
	var unconnected *cluster.Member
	for _, m := range o.cluster.Members {
		if m.Waiting != "" {
			continue
		}
		switch names = append(names, m.Name); {
		case m.Reachable:
			a.heard[m.Name] = time.Time{}
			a.answered[m.Name] = true
		case m.ID == o.cluster.Pair.Peer && o.cluster.Pair.HearsPeer:
			a.heard[m.Name], pace, unconnected = time.Now(), proofInterval, &m
		default:
			silent[m.Name] = m
		}
	}
	if b.present.Sub(b.running.Start) < listenTime {
		return proofInterval
	}
	if a.silences == nil {
		a.resume(b)
	}
	a.writeUnconnected(b, unconnected)
	for name, e := range a.silences {
		if !slices.Contains(names, name) {
			b.prove(e, b.present)
		}
		if _, still := silent[name]; !still {
			b.end(e, e.End, spans.Closed)
			delete(a.silences, name)
		}
	}
	for name, m := range silent {
		if a.silences[name] == nil {
			s := spans.Span{Kind: spans.Silence, Other: name, Start: b.running.Start}
			if beacon, heard := a.heard[name]; heard {
				s.Start = b.at(spans.Later(m.AbsentSince, beacon))
			}
			// Otherwise AbsentSince is only the start of this node, and no sign of life.
			if a.answered[name] {
				s.Heard = b.at(m.AbsentSince)
			}
			a.silences[name] = b.add(s)
		}
		b.prove(a.silences[name], b.present)
	}
	if !slices.Equal(names, a.names) {
		writeRemovals(b, names, slices.Concat(a.names, o.others))
		for _, name := range names {
			if len(a.names) > 0 && !slices.Contains(a.names, name) {
				b.add(spans.Span{Kind: spans.Arrival, Other: name, Start: b.present, Ending: spans.Closed})
			}
		}
		maps.DeleteFunc(a.heard, func(name string, _ time.Time) bool { return !slices.Contains(names, name) })
		maps.DeleteFunc(a.answered, func(name string, _ bool) bool { return !slices.Contains(names, name) })
		a.names = names
	}
	return pace
}

// writeUnconnected records a peer that has lost only its connections; it may be nil. The beacons of a killed agent seem to
// go on for a moment, and those of one that returns from a silence say nothing about its last tenure.
func (a *absences) writeUnconnected(b *book, peer *cluster.Member) {
	switch {
	case peer == nil:
		a.unconnected = time.Time{}
	case a.unconnected.IsZero():
		a.unconnected, a.noted = time.Now(), a.silences[peer.Name] != nil
	case !a.noted && time.Since(a.unconnected) >= spans.Accuracy:
		a.noted = true
		b.add(spans.Span{Kind: spans.Unconnected, Other: peer.Name, Start: b.at(peer.AbsentSince), End: b.present, Ending: spans.Closed})
	}
}

// resume takes up the silences of the previous run, so that a director which stays away is known to be down while the
// survivor reboots.
func (a *absences) resume(b *book) {
	a.silences = map[string]*entry{}
	for _, e := range b.since(0) {
		if e.Kind != spans.Silence || e.Node != b.node || e.Ending != spans.Open {
			continue
		}
		if _, back := a.heard[e.Other]; back || b.alive.IsZero() || a.silences[e.Other] != nil {
			b.end(e, e.End, spans.Closed)
		} else {
			a.silences[e.Other], b.ownNews = e, true
		}
	}
}

// writeRemovals marks each node that is known, or has spans, but is no member any more.
func writeRemovals(b *book, members, known []string) {
	started, removed := map[string]time.Time{}, map[string]time.Time{}
	for _, name := range known {
		started[name] = time.Time{}
	}
	for _, e := range b.entries {
		switch e.Kind {
		case spans.Run:
			started[e.Node] = spans.Later(started[e.Node], e.Start)
		case spans.Removal:
			removed[e.Other] = spans.Later(removed[e.Other], e.Start)
		}
	}
	for name, at := range started {
		if !slices.Contains(members, name) && !removed[name].After(at) {
			b.add(spans.Span{Kind: spans.Removal, Other: name, Start: b.present, Ending: spans.Closed})
		}
	}
}
