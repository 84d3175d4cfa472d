package history

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var database = spans.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:5432")), Name: "db"}

// fail lets the hosts find these failures from now on, and no others.
func fail(hosts []*host, failures ...Failure) {
	for _, h := range hosts {
		h.amend = func(p *Proof) {
			p.Down = map[Failure]Evidence{}
			for _, f := range failures {
				p.Down[f] = Evidence{Since: time.Now(), Doubt: spans.Doubt{Exact: true}}
			}
		}
	}
}

// listing returns the outages that h shows.
func (h *host) listing() string {
	var list []string
	for _, o := range spans.List(h.keeper.Record(h.t.Context()), nil).Outages {
		length := o.Length(cmp.Or(o.End, h.wall()).Sub(o.Start).Round(10 * time.Millisecond))
		list = append(list, fmt.Sprint(o.State, " ", o.Services, " from ", h.since(o.Start), " for ", length))
	}
	return strings.Join(list, ", ")
}

// TestOutageOfAService takes one step every 10 s, from second 20 on. The clock of d2 is an hour ahead.
func TestOutageOfAService(t *testing.T) {
	var w *world
	dead, drained := Failure{Service: database, Cause: "dead"}, Failure{Service: database, Cause: "drained"}
	untried := Failure{Service: database, Cause: "drained", Untried: true}
	finds := func(f ...Failure) func() { return func() { fail(w.hosts, f...) } }
	move := func() { w.hosts[0].handOver() }
	stop := func() { w.hosts[1].shutDown() }
	movesBlindly := func() { fail(w.hosts[1:]); move() }
	breaks := func() { finds(dead)(); w.hosts[0].unanswered = time.Now() }
	recovers := func() { finds()(); w.hosts[0].unanswered = time.Time{} }
	const db = "partial [tcp://10.9.0.100:5432 db] from 20s for "

	for name, c := range map[string]struct {
		steps []func()
		want  string
	}{
		"under one owner":  {[]func(){finds(dead), finds()}, db + "10s"},
		"with two causes":  {[]func(){finds(dead), finds(drained), finds()}, db + "20s"},
		"across a move":    {[]func(){finds(dead), move, finds()}, db + "20s"},
		"still going on":   {[]func(){finds(dead), move}, db + "20s"},
		"before any use":   {[]func(){finds(untried), move, finds()}, ""},
		"drained, moved":   {[]func(){finds(drained), func() { fail(w.hosts[1:], untried); move() }, finds()}, db + "20s"},
		"lost in a move":   {[]func(){finds(dead), movesBlindly}, db + "at least 10s"},
		"found again late": {[]func(){finds(dead), movesBlindly, finds(dead), finds()}, db + "at most 30s (estimate)"},
		"its owner is lost": {
			[]func(){finds(dead), func() { w.hosts[0].powerOff() }, finds()},
			db + "20s, nobody [] from 29.75s for at most 750ms",
		},
		"the survivor reboots": {
			[]func(){finds(dead), finds(), move, func() { w.hosts[0].powerOff() }, stop, func() { w.hosts[1].start() }},
			db + "10s, nobody [] from 1m0s for at most 10.75s (estimate)",
		},
		"within a longer one": {
			[]func(){func() { w.hosts[0].unanswered = time.Now() }, finds(dead), finds()},
			"nobody [] from 20s for at most 30s, partial [tcp://10.9.0.100:5432 db] from 30s for 10s",
		},
		"with its whole group": {
			[]func(){breaks, recovers},
			"nobody [tcp://10.9.0.100:5432 db] from 20s for at most 10s",
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w = newWorld(t, 0, time.Hour)
			for _, step := range c.steps {
				step()
				w.run(10 * time.Second)
			}
			for _, h := range w.up() {
				if got := h.listing(); got != c.want {
					t.Errorf("%s: %s has %q, want %q", name, h.name, got, c.want)
				}
			}
		})
	}
}

func TestNextOwnerLearnsOfServicesThatOnlyTrafficShows(t *testing.T) {
	for _, traffic := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 0, 0)
			fail(w.hosts, Failure{Service: database, Cause: "no answer", Traffic: traffic})
			w.run(15 * time.Second)
			if got := w.hosts[1].keeper.EndedUnanswered(spans.DefaultGroup); got != traffic {
				t.Errorf("found by traffic: %t, but continued: %t", traffic, got)
			}
		})
	}
}

func TestFlappingServiceKeepsTheRestOfTheRecord(t *testing.T) {
	s, began := newStore("d1", *hostClock()), time.Now().Add(-24*time.Hour)
	for i := range 2 * maxSpans {
		start := began.Add(time.Duration(i) * time.Second)
		span := spans.Span{Kind: spans.Down, Group: spans.DefaultGroup, Start: start, Ending: spans.Closed}
		if i == 0 {
			span.Kind = spans.Serving
		}
		s.edit(func(b *book) { b.add(span) })
	}

	list, horizon := s.all()
	if len(list) > maxSpans || list[0].Kind != spans.Serving || !horizon.IsZero() {
		t.Errorf("%d spans since %v, the first of the kind %s", len(list), horizon, list[0].Kind)
	}
	if since := spans.List(spans.Record{Spans: list}, nil).Since; !since.Equal(list[1].End) {
		t.Errorf("the record claims to be complete since %v, want %v", since, list[1].End)
	}
}
