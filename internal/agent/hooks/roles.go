package hooks

import (
	"maps"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// roles follows in the events which groups this director owns.
type roles struct {
	position    int                  // in the events
	start, stop api.Event            // Started and Stopping
	owned       map[string]api.Event // by group: the event with which this director became its owner
}

// advance reads the new events, and returns the newest that has changed the role in group.
func (r *roles) advance(log *events.Log, group string) (newest api.Event, found bool) {
	var list []api.Event
	list, r.position = log.Since(r.position)
	for _, e := range list {
		var groups []string
		switch {
		case e.Kind == events.Started:
			r.start, r.owned, newest, found = e, nil, e, true
		case e.Kind == events.Stopping:
			r.stop = e
		case e.Kind == events.Active || e.Kind == events.Standby:
			groups = []string{slot.DefaultName}
		case e.OneOwner && (e.Kind == events.Serving || e.Kind == events.Withdrawn):
			groups = e.Groups
		}
		for _, name := range groups {
			if r.owned == nil {
				r.owned = map[string]api.Event{}
			}
			if delete(r.owned, name); e.Kind == events.Active || e.Kind == events.Serving {
				r.owned[name] = e
			}
		}
		if slices.Contains(groups, group) {
			newest, found = e, true
		}
	}
	return newest, found
}

func (r *roles) owns(group string) bool {
	_, owns := r.owned[group]
	return owns
}

// clone returns a copy for another goroutine.
func (r roles) clone() roles {
	r.owned = maps.Clone(r.owned)
	return r
}
