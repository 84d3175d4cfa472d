package events

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
)

// moveTime is how long a group may lack an owner before that cannot be a planned move any more.
const moveTime = 2 * time.Second

// An Outage is a time in which the clients of a group got nothing.
type Outage struct {
	Start, End time.Time // End is zero in the event for the start
	Cause      string
}

// Outages has the groups of each outage. They share one event.
type Outages map[Outage][]string

// Add adds a group to an outage.
func (all Outages) Add(group string, o Outage) { all[o] = append(all[o], group) }

func (all Outages) events(node string) (list []api.Event) {
	for o, groups := range all {
		slices.Sort(groups)
		e := api.Event{Node: node, Kind: api.EventOutage, Time: stamp(o.Start), Groups: groups, OneOwner: true, Cause: api.GroupsText(groups) + ": " + o.Cause}
		if !o.End.IsZero() {
			length := max(stamp(o.End).Sub(e.Time), time.Millisecond) // also if the clock was set back
			e.Kind, e.Since, e.Time = api.EventOutageEnded, e.Time, e.Time.Add(length)
			e.Cause = fmt.Sprintf("%s: served again after at most %v", api.GroupsText(groups), length)
		}
		list = append(list, e)
	}
	slices.SortFunc(list, byTime)
	return list
}

// RecordOutages adds the events for starts and ends. An outage that ends here may have begun under another owner.
func (c *Collector) RecordOutages(found Outages) {
	if len(found) == 0 {
		return
	}
	rows, _ := c.timeline(found.events(c.events.node))
	whole := Outages{}
	for o, groups := range found {
		for _, g := range groups {
			one := o
			if i := slices.IndexFunc(rows[g], func(p api.Period) bool { return p.State == api.PeriodNobody && p.End.Equal(stamp(o.End)) }); i >= 0 && !o.End.IsZero() {
				one.Start = rows[g][i].Start
			}
			whole.Add(g, one)
		}
	}
	for _, e := range whole.events(c.events.node) {
		c.events.Add(e)
	}
}

// timeline returns the periods of each group, and the events of outages, from this node's events, the copies and more.
func (c *Collector) timeline(more []api.Event) (rows map[string][]api.Period, outages []api.Event) {
	all, status := api.Events{Events: append(c.events.last(0, maxEvents), more...)}, api.Status{}
	for _, m := range c.node.State().Members {
		kept := c.copyOf(m)
		if !m.Local && !m.Witness && m.Waiting == "" && !kept.current.Load() {
			all.Silent = append(all.Silent, api.SilentNode{Node: m.Name})
		}
		n := api.NodeStatus{Name: m.Name}
		if !m.AbsentSince.IsZero() {
			n.AbsentSeconds = int64(time.Since(m.AbsentSince).Seconds())
		}
		all.Events, status.Nodes = append(all.Events, kept.last(0, maxEvents)...), append(status.Nodes, n)
	}
	for _, g := range c.Groups() {
		status.Groups = append(status.Groups, api.GroupSummary{Name: g, OneOwner: true})
	}
	slices.SortStableFunc(all.Events, byTime)
	t := api.TimelineOf(all, status, time.Now())
	rows = map[string][]api.Period{api.DefaultGroup: t.Periods}
	for _, p := range t.Groups {
		rows[p.Group] = append(rows[p.Group], p)
	}
	return rows, slices.DeleteFunc(all.Events, func(e api.Event) bool { return e.Kind != api.EventOutage && e.Kind != api.EventOutageEnded })
}

// A gapWatch gives each outage on the timeline the events that it lacks. One node does that: the last owner while the
// outage lasts, and then the next one.
type gapWatch struct {
	looked time.Time
	since  map[string]time.Time // by group: earlier gaps concerned no client, or an earlier run
	own    int                  // the position of this node's last event
	done   map[string]progress  // by member, when nothing was left to do
}

// progress is what the timeline depends on, for one member.
type progress struct {
	newest             int // the position of its last event
	current, reachable bool
}

// record follows an update of the copies that began at now.
func (w *gapWatch) record(c *Collector, now time.Time) {
	_, w.own = c.events.since(w.own)
	since, positions := map[string]time.Time{}, map[string]progress{"": {newest: w.own}}
	for _, g := range c.Groups() {
		since[g] = cmp.Or(w.since[g], w.looked)
	}
	for _, m := range c.node.State().Members {
		kept := c.copyOf(m)
		positions[m.ID] = progress{kept.newest, kept.current.Load(), m.Reachable}
	}
	if w.since, w.looked = since, now; maps.Equal(positions, w.done) {
		return
	}
	w.done = positions
	rows, told := c.timeline(nil)
	found := Outages{}
	for g := range since {
		for i, p := range rows[g] {
			lacks := func(kind string, from time.Time) bool {
				return !slices.ContainsFunc(told, func(e api.Event) bool {
					return e.Kind == kind && !e.Time.Before(from) && !e.Time.After(cmp.Or(p.End, e.Time)) && slices.Contains(e.Groups, g)
				})
			}
			author, due := i+1, p.End
			if p.End.IsZero() {
				author, due = max(i-1, 0), p.Start.Add(moveTime)
			}
			switch {
			case p.State != api.PeriodNobody || author == len(rows[g]) || rows[g][author].Node != c.events.node || due.Before(since[g]):
			case !p.End.IsZero() && rows[g][author].Start.After(p.End): // the group was deleted, and has come back
			case due.After(now): // the copies are older
				w.done = nil
			case lacks(api.EventOutageEnded, cmp.Or(p.End, now)):
				if lacks(api.EventOutage, p.Start) {
					found.Add(g, Outage{Start: p.Start, Cause: p.Cause})
				}
				if !p.End.IsZero() {
					found.Add(g, Outage{Start: p.Start, End: p.End})
				}
			}
		}
	}
	c.RecordOutages(found)
}
