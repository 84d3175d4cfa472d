package apiserver

import (
	"context"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A subject is what a caller asks the record about: the services with a name, or the service or port with a key.
type subject struct {
	name string
	keys []ipvs.ServiceKey
	// groups are those that it is or was in.
	groups []string
	// balanced means that it is known as a service, and so is no port of a program.
	balanced bool
	// added and deleted are zero unless the history of the table has them.
	added, deleted time.Time
}

// findSubject looks for a name or a key in this node's table, in the history of the table, and in the record.
func findSubject(ctx context.Context, agent api.Agent, record spans.Record, text string) (*subject, error) {
	s := &subject{name: text}
	if strings.Contains(text, "://") {
		key, err := ipvs.ParseServiceKey(text)
		if err != nil {
			return nil, api.NewProblem(api.Invalid, fmt.Sprintf("query parameter service: %v", err))
		}
		s = &subject{keys: []ipvs.ServiceKey{key}}
	}

	view, err := agent.Table(ctx, true)
	if err != nil {
		return nil, err
	}
	present := s.take(view.Table.Services())
	s.followHistory(ctx, agent, present)
	s.takeRecorded(record)
	if len(s.keys) == 0 {
		const message = "no service has the name %q, and none had it as far as the history reaches; use the key, such as tcp://10.9.0.100:80"
		return nil, api.NewProblem(api.NotFound, fmt.Sprintf(message, text))
	}

	for _, key := range s.keys {
		if g := view.Table.AnycastOf(key.Addr); g != nil {
			const message = "%s is in the anycast group %s, which has no record of outages; see ipvs-ha events"
			return nil, api.NewProblem(api.Refused, fmt.Sprintf(message, key, g.Name))
		}

		// An address that has left the table only seems to be in the default group.
		hasVIP := slices.ContainsFunc(view.Table.AllVIPs(), func(v ipvs.VIP) bool { return v.Prefix.Addr() == key.Addr })
		if present || hasVIP || len(s.groups) == 0 && s.balanced {
			s.groups = append(s.groups, groupsOf(view.Table, key)...)
		}
	}
	if len(s.groups) == 0 {
		const message = "%s is neither a service nor a port of a VIP, and the record has no outage of it; see ipvs-ha get"
		return nil, api.NewProblem(api.NotFound, fmt.Sprintf(message, text))
	}
	return s, nil
}

// groupsOf returns the group of a key. A firewall mark may stand for any VIP of its family.
func groupsOf(t ipvs.Table, key ipvs.ServiceKey) (groups []string) {
	for _, v := range t.AllVIPs() {
		if a := v.Prefix.Addr(); key.FWMark != 0 && ipvs.FamilyOf(a) == key.Family && !slices.Contains(groups, t.GroupName(a)) {
			groups = append(groups, t.GroupName(a))
		}
	}
	if len(groups) == 0 {
		return []string{t.GroupName(key.Addr)}
	}
	return groups
}

// take adds those of the services that are meant, and reports whether there is one.
func (s *subject) take(services iter.Seq[*ipvs.Service]) (found bool) {
	for service := range services {
		if !s.is(spans.Service{Key: service.Key, Name: service.Name}) {
			continue
		}

		found = true
		s.balanced = true
		if s.name != "" && !slices.Contains(s.keys, service.Key) {
			s.keys = append(s.keys, service.Key)
		}
	}
	return found
}

// followHistory finds a subject that was deleted, and the times of its addition and deletion. Without a majority there may
// be no history, and the record must answer all the same.
func (s *subject) followHistory(ctx context.Context, agent api.Agent, present bool) {
	revisions, _ := agent.History(ctx)
	for i, r := range slices.Backward(revisions) {
		change, err := agent.RevisionChange(ctx, r.Revision)
		if err != nil || i == 0 {
			return
		}

		before, after := s.take(pointersTo(change.Before.Services)), s.take(pointersTo(change.After.Services))
		switch {
		case before:
			// It is older than a later addition.
			s.added = time.Time{}
			if !present && s.deleted.IsZero() {
				s.deleted = r.Time
			}
		case after:
			s.added = r.Time
		}
	}
}

func pointersTo(services []ipvs.Service) iter.Seq[*ipvs.Service] {
	return func(yield func(*ipvs.Service) bool) {
		for i := range services {
			if !yield(&services[i]) {
				return
			}
		}
	}
}

// takeRecorded adds what the record knows of the subject, which may be older than the history of the table.
func (s *subject) takeRecorded(record spans.Record) {
	for _, span := range record.Spans {
		if span.Kind != spans.Down || !s.is(span.Service()) {
			continue
		}

		if len(s.keys) == 0 {
			s.keys = append(s.keys, span.Service().Key)
			s.balanced = true
		}
		if !slices.Contains(s.groups, span.Group) {
			s.groups = append(s.groups, span.Group)
		}
	}
}

// is reports whether a service is the subject, or shares a port with it.
func (s *subject) is(service spans.Service) bool {
	covers := func(list, port ipvs.ServiceKey) bool {
		return list.Covers(port.Protocol, netip.AddrPortFrom(port.Addr, port.Port)) && port.Port != 0
	}
	matches := func(key ipvs.ServiceKey) bool {
		return key == service.Key || s.name == "" && (covers(key, service.Key) || covers(service.Key, key))
	}
	return s.name != "" && service.Name == s.name || slices.ContainsFunc(s.keys, matches)
}

// mayBe is like is, but also true for the services that the record could not name.
func (s *subject) mayBe(service spans.Service) bool {
	return service == spans.Service{} || s.is(service)
}

// suffered reports whether the subject had a part in an outage that spans.List has returned for mayBe.
func (s *subject) suffered(o spans.Outage) bool {
	if slices.ContainsFunc(o.Services, s.is) {
		return true
	}

	inGroup := slices.ContainsFunc(o.Groups, func(group string) bool { return slices.Contains(s.groups, group) })
	ofPrograms := o.State == spans.Partial && len(o.Services) == 0
	existed := (o.End.IsZero() || o.End.After(s.added)) && (s.deleted.IsZero() || o.Start.Before(s.deleted))
	return inGroup && existed && !(ofPrograms && s.balanced)
}
