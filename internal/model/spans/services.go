package spans

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// KeptDown is the number of spans of the kind Down that a full record has room for.
	KeptDown = 2000
	// minDown is the shortest outage of a service. New servers may take that long for their first check.
	minDown = time.Second
	// rediscovery is how long a new owner may take to find a failure that only the traffic shows.
	rediscovery = 30 * time.Second
)

// A Service is one of the table, or a port that has failed alone. The zero value stands for those that a director had
// no room to name.
type Service struct {
	Key  ipvs.ServiceKey
	Name string
}

// String returns s as Span.Other has it. A member that passes a span on keeps only the fields that it knows.
func (s Service) String() string {
	if s == (Service{}) {
		return ""
	}
	return strings.TrimSpace(s.Key.String() + " " + s.Name)
}

// Service returns that of a span of the kind Down.
func (s *Span) Service() Service {
	first, name, _ := strings.Cut(s.Other, " ")
	key, err := ipvs.ParseServiceKey(first)
	if err != nil {
		return Service{}
	}
	return Service{key, name}
}

// A Listing has the outages of groups and of services, sorted by their start.
type Listing struct {
	// Since is the time from which none is missing. It is zero if no director has served yet.
	Since   time.Time
	Outages []Outage
}

// List returns the outages in a record. wanted selects those of single services; it may be nil.
func List(r Record, wanted func(Service) bool) (l Listing) {
	h := historyOf(r)
	periods := h.allPeriods()
	if len(periods) > 0 {
		l.Since = Later(periods[0].Start, r.Horizon)
	}
	if down := h.others[Down]; len(down) >= KeptDown {
		l.Since = Later(l.Since, slices.MinFunc(down, func(a, b *Span) int { return a.End.Compare(b.End) }).End)
	}

	for i, p := range periods {
		if p.sparesServices() {
			periods[i].State = Partial
		}
	}
	l.Outages = Outages(periods)

	groups := len(l.Outages)
	for _, o := range h.serviceOutages() {
		if wanted != nil && !wanted(o.Services[0]) {
			continue
		}

		if i := slices.IndexFunc(l.Outages[:groups], o.isPartOf); i >= 0 {
			l.Outages[i].join(o)
		} else if i := slices.IndexFunc(l.Outages[groups:], o.isLike); i >= 0 {
			l.Outages[groups+i].join(o)
		} else {
			l.Outages = append(l.Outages, o)
		}
	}
	slices.SortStableFunc(l.Outages, func(a, b Outage) int { return a.Start.Compare(b.Start) })
	return l
}

// sparesServices reports whether p is an outage of programs alone, during which the group always had an owner.
func (p Period) sparesServices() bool {
	failed := false
	for _, s := range p.Owners {
		if s.Ending != Closed && s.Ending != HandedOver && s.Ending != ongoing {
			return false
		}
		if s.Kind != Unable {
			continue
		}

		failed = true
		for i := range s.Causes {
			if !s.Topic(i).Partial {
				return false
			}
		}
	}
	return failed && p.State == Nobody
}

// serviceOutages returns an outage for each time in which a service has failed, whichever owners have seen its parts.
func (h history) serviceOutages() (list []Outage) {
	type subject struct {
		group string
		key   ipvs.ServiceKey
	}
	newest := map[subject]int{}
	// endings has for each outage how the span that reaches furthest has ended.
	var endings []Ending

	for _, s := range h.others[Down] {
		service := s.Service()
		i, failedBefore := newest[subject{s.Group, service.Key}]
		interrupted := failedBefore && endings[i] != Closed

		switch {
		case failedBefore && s.Start.Sub(list[i].End) < minDown && (interrupted || !s.Unsure):
		case interrupted && s.Start.Sub(list[i].End) < rediscovery:
			list[i].Add(Doubt{Estimate: s.Start.Sub(list[i].End) > Accuracy})
		case s.Unsure && !interrupted:
			// Nothing before the first service is an outage.
			continue
		default:
			i = len(list)
			newest[subject{s.Group, service.Key}] = i
			p := Period{State: Partial, Group: s.Group, Start: s.Start, Doubt: s.Doubt}
			list = append(list, Outage{p, []string{s.Group}, []Service{service}})
			endings = append(endings, s.Ending)
		}

		o := &list[i]
		o.Causes = withNew(o.Causes, s.Causes)
		o.Causes = o.Causes[:min(len(o.Causes), maxCauses)]
		o.Add(Doubt{Estimate: s.Estimate})
		o.Exact = o.Exact && s.Exact
		if !s.End.Before(o.End) {
			o.End = s.End
			o.Next = s
			endings[i] = s.Ending
		}
	}

	for i := range list {
		list[i].finish(endings[i])
	}
	return slices.DeleteFunc(list, func(o Outage) bool { return cmp.Or(o.End, h.Now).Sub(o.Start) < minDown })
}

// finish completes the outage of a service whose last span has that ending.
func (o *Outage) finish(ending Ending) {
	switch ending {
	case Closed:
		return
	case ongoing:
		o.End = time.Time{}
	default:
		// Nobody has seen the service work again.
		o.Add(Doubt{AtLeast: true})
	}
	o.Next = nil
}

// isPartOf reports whether the outage of a service lies within one of its whole group, and begins or ends with that.
func (o Outage) isPartOf(whole Outage) bool {
	later, sooner := o.Start.Sub(whole.Start), cmp.Or(whole.End, forever).Sub(cmp.Or(o.End, forever))
	fits := min(later, sooner).Abs() <= Accuracy
	return fits && whole.State == Nobody && slices.Contains(whole.Groups, o.Group)
}

// isLike reports whether two services have failed together, and for the same causes.
func (o Outage) isLike(other Outage) bool {
	together := o.Start.Sub(other.Start).Abs() < sameOutage && cmp.Or(o.End, forever).Sub(cmp.Or(other.End, forever)).Abs() < sameOutage
	return together && o.Doubt == other.Doubt && slices.Equal(o.Causes, other.Causes)
}

func (o *Outage) join(other Outage) {
	for _, cause := range other.Causes {
		// A group's causes name each host only once.
		_, text, named := strings.Cut(cause, ", ")
		if !named || !strings.HasPrefix(cause, "on ") {
			text = cause
		}

		told := slices.ContainsFunc(o.Causes, func(own string) bool { return strings.Contains(own, text) })
		if !told && len(o.Causes) < maxCauses {
			o.Causes = append(slices.Clip(o.Causes), cause)
		}
	}

	o.Services = withNew(o.Services, other.Services)
	slices.SortFunc(o.Services, func(a, b Service) int { return a.Key.Compare(b.Key) })
	o.Groups = withNew(o.Groups, other.Groups)
	slices.Sort(o.Groups)
}

// withNew appends those of more that list lacks.
func withNew[T comparable](list, more []T) []T {
	for _, one := range more {
		if !slices.Contains(list, one) {
			list = append(list, one)
		}
	}
	return list
}
