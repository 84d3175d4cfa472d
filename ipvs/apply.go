package ipvs

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/hashicorp/go-immutable-radix/v2"
)

// Apply returns the table after all changes, or an error if any change is refused. It checks
// each change in order, and the rules between objects (limits, address families) on the
// result. The error matches os.ErrExist if an object to add exists, os.ErrNotExist if an
// object to set or delete does not exist, and ErrInvalid in all other cases.
func (t Table) Apply(changes ...Change) (Table, error) {
	e := editor{table: t, touched: make(map[ServiceKey]*touched, 1)}
	for i, c := range changes {
		if err := e.apply(c); err != nil {
			if len(changes) > 1 {
				return Table{}, fmt.Errorf("change %d: %w", i+1, err)
			}
			return Table{}, err
		}
	}
	next := e.finish()
	if err := errors.Join(next.checkWhole(), e.checkReferences(t)); err != nil {
		return Table{}, err
	}
	if e.movesMarks(t) {
		next = next.withListMarks(t.ListMarks(), t)
	}
	if next.UsesPortLists() {
		added := slices.DeleteFunc(slices.Clone(e.order), func(k ServiceKey) bool { return e.touched[k].before != nil || e.touched[k].now == nil })
		overlaps := next.checkOverlaps(added)
		for _, k := range added {
			if err := overlaps[k]; err != nil {
				return Table{}, named(k.String(), err)
			}
		}
	}
	if e.changesProbeServices(t.checks) {
		if err := next.checkProbeServices(); err != nil {
			return Table{}, err
		}
	}
	return next, nil
}

// editor applies changes to copies of the services that they touch.
type editor struct {
	table   Table // with the original services
	touched map[ServiceKey]*touched
	order   []ServiceKey // the keys of touched, in order of their first change
}

// touched is a service before and after the changes. nil means that it does not exist.
type touched struct {
	before *Service
	now    *Service // before itself, or a copy that may be written to
}

// at returns the current state of the service with key k.
func (e *editor) at(k ServiceKey) *touched {
	s := e.touched[k]
	if s == nil {
		before := e.table.Service(k)
		s = &touched{before: before, now: before}
		e.touched[k] = s
		e.order = append(e.order, k)
	}
	return s
}

// own returns the current service, as a copy that may be written to.
func (s *touched) own() *Service {
	if s.now == s.before {
		clone := *s.before
		clone.Destinations = slices.Clone(clone.Destinations)
		s.now = &clone
	}
	return s.now
}

// finish returns the table after the changes. Services that are equal to their original stay
// the same object.
func (e *editor) finish() Table {
	var changed []touched
	for _, k := range e.order {
		if s := e.touched[k]; s.now == nil || s.before == nil || !s.now.Equal(s.before) {
			changed = append(changed, *s)
		}
	}
	return e.table.withServices(changed)
}

// withServices returns t with some services replaced, added or deleted.
func (t Table) withServices(changed []touched) Table {
	next := t
	var services *iradix.Txn[*Service]
	var keys []ServiceKey
	for _, s := range changed {
		if s.now == s.before {
			continue
		}
		switch {
		case services != nil:
		case t.services == nil:
			services = iradix.New[*Service]().Txn()
		default:
			services = t.services.Txn()
		}
		k := keyOf(s.before, s.now)
		if s.now == nil {
			services.Delete(k.sortable(nil))
		} else {
			services.Insert(k.sortable(nil), s.now)
		}
		keys = append(keys, k)
		next.counts.add(s.before, -1)
		next.counts.add(s.now, 1)
		if hostsDiffer(s.before, s.now) {
			next.hosts = new(byte)
		}
	}
	if services != nil {
		next.services = services.CommitOnly()
		next.last = t.last.then(t.services, keys)
	}
	return next
}

// keyOf returns the key of two versions of a service, one of which may be nil.
func keyOf(a, b *Service) ServiceKey {
	if a == nil {
		return b.Key
	}
	return a.Key
}

func (e *editor) apply(c Change) error {
	switch c.Op {
	case SetSync:
		if c.Sync == nil {
			return invalidf("%s: the settings are missing", c)
		}
		e.table.sync = *c.Sync
		return c.Sync.Validate()
	case SetTimeouts:
		if c.Timeouts == nil {
			return invalidf("%s: the timeouts are missing", c)
		}
		e.table.timeouts = *c.Timeouts
		return c.Timeouts.Validate()
	case SetPersistentClients:
		if err := c.PersistentClients.check(); err != nil {
			return invalidf("%s: persistent_clients: %v", c, err)
		}
		e.table.stay = c.PersistentClients == ClientsStay
		return nil
	case SetVIPs:
		if c.VIPs == nil {
			return invalidf("%s: the addresses are missing", c)
		}
		e.table.vips = c.VIPs.normalize()
		return c.VIPs.Validate()
	case SetGroups:
		if c.Groups == nil {
			return invalidf("%s: the groups are missing", c)
		}
		e.table.groups = c.Groups.normalize()
		return c.Groups.Validate()
	case SetChecks:
		if c.Checks == nil {
			return invalidf("%s: the definitions are missing", c)
		}
		e.table.checks = c.Checks.normalize()
		return c.Checks.Validate()
	case AddService, SetService, DeleteService:
		return e.applyService(c)
	case AddDestination, SetDestination, DeleteDestination:
		return e.applyDestination(c)
	}
	return invalidf("unknown operation %q", c.Op)
}

func (e *editor) applyService(c Change) error {
	at := e.at(c.Key)
	switch {
	case c.Op == AddService && at.now != nil:
		return &presenceError{fmt.Sprintf("add %s: the virtual service exists already", c.Key), os.ErrExist}
	case c.Op != AddService && at.now == nil:
		return noService(c)
	}
	if c.Op == DeleteService {
		at.now = nil
		return nil
	}
	if c.Service == nil || c.Service.Key != c.Key {
		return invalidf("%s: the service is missing or has another key", c)
	}
	if len(c.Service.Destinations) > 0 {
		return invalidf("%s: destinations are changed one by one", c)
	}
	s := c.Service.Normalize()
	if err := s.Validate(); err != nil {
		return named(c.Key.String(), err)
	}
	if c.Op == AddService {
		at.now = &s
		return nil
	}
	own := at.own()
	s.Destinations = own.Destinations
	*own = s
	if err := s.checkDestinations(); err != nil {
		return named(c.Key.String(), err)
	}
	return nil
}

func (e *editor) applyDestination(c Change) error {
	addr, ok := c.Target()
	if !ok {
		return invalidf("%s: the destination is missing", c)
	}
	service := e.at(c.Key)
	if service.now == nil {
		return noService(c)
	}
	s := service.own()
	at, exists := s.find(addr)
	switch {
	case c.Op == AddDestination && exists:
		return &presenceError{fmt.Sprintf("add %s to %s: the destination exists already", addr, c.Key), os.ErrExist}
	case c.Op != AddDestination && !exists:
		return &presenceError{fmt.Sprintf("%s: no destination %s", c.Key, addr), os.ErrNotExist}
	}
	if c.Op == DeleteDestination {
		s.Destinations = slices.Delete(s.Destinations, at, at+1)
		if len(s.Destinations) == 0 {
			s.Destinations = nil
		}
		return nil
	}
	if err := c.Destination.validateIn(s); err != nil {
		return named(fmt.Sprintf("%s destination %s", c.Key, addr), err)
	}
	switch {
	case c.Op == SetDestination:
		s.Destinations[at] = *c.Destination
	case len(s.Destinations) == MaxServiceDestinations:
		return invalidf("add %s to %s: the service has %d destinations, which is the limit", addr, c.Key, MaxServiceDestinations)
	default:
		s.Destinations = slices.Insert(s.Destinations, at, *c.Destination)
	}
	return nil
}

// checkReferences reports what does not fit the settings after the changes, such as a check that is used but
// not defined. before is the table before the changes.
func (e *editor) checkReferences(before Table) error {
	var errs []error
	if g, v := e.table.groups, e.table.vips; len(g) > 0 && (!g.Equal(before.groups) || !v.Equal(before.vips)) {
		err := g.checkApart(v)
		if err == nil {
			err = g.checkRouting(v)
		}
		errs = append(errs, err)
	}
	check := func(s *Service) {
		if err := s.checkReferences(e.table.checks); err != nil {
			errs = append(errs, named(s.Key.String(), err))
		}
		if err := e.table.groups.checkForwarding(s); err != nil {
			errs = append(errs, named(s.Key.String(), err))
		}
		if err := e.table.PersistentClients().checkService(s); err != nil {
			errs = append(errs, named(s.Key.String(), err))
		}
		if err := e.table.checkSource(s); err != nil {
			errs = append(errs, named(s.Key.String(), err))
		}
	}
	sources := before.UsesSNAT() && (e.table.sync != before.sync || !e.table.vips.Equal(before.vips))
	rulesChanged := e.table.stay != before.stay || !e.table.checks.Equal(before.checks) || !e.table.groups.Equal(before.groups)
	if sources || rulesChanged {
		for s := range e.table.Services() {
			if e.touched[s.Key] == nil {
				check(s)
			}
		}
	}
	for _, k := range e.order {
		if s := e.touched[k].now; s != nil {
			check(s)
		}
	}
	return errors.Join(errs...)
}

// changesProbeServices reports whether the changes may add probe services. before are the
// definitions before the changes.
func (e *editor) changesProbeServices(before Checks) bool {
	return !e.table.checks.Equal(before) || slices.ContainsFunc(e.order, func(k ServiceKey) bool {
		return e.touched[k].now.throughService(e.table.checks)
	})
}

func noService(c Change) error {
	return &presenceError{fmt.Sprintf("no virtual service %s", c.Key), os.ErrNotExist}
}

// presenceError matches os.ErrExist or os.ErrNotExist, but has its own text, because theirs
// is about files.
type presenceError struct {
	text string
	is   error
}

func (e *presenceError) Error() string        { return e.text }
func (e *presenceError) Is(target error) bool { return target == e.is }

// named prefixes each of the errors that err joins with the name of an object.
func named(object string, err error) error {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return fmt.Errorf("%s: %w", object, err)
	}
	var errs []error
	for _, e := range joined.Unwrap() {
		errs = append(errs, fmt.Errorf("%s: %w", object, e))
	}
	return errors.Join(errs...)
}

// checkWhole checks the rules between objects. It visits the services only if a rule is
// broken, to name them.
func (t Table) checkWhole() error {
	errs := t.checkLimits()
	if t.counts.mixed > 0 && !t.sync.Disabled {
		for s := range t.Services() {
			if d, mixed := s.MixedFamilies(); mixed {
				errs = append(errs, invalidf("%s destination %s: %s in an %s service is %s",
					s.Key, d.Addr, FamilyOf(d.Addr.Addr()), s.Key.Family, mixedReason))
			}
		}
	}
	return errors.Join(errs...)
}

func (t Table) checkLimits() (errs []error) {
	if t.Len() > MaxServices {
		errs = append(errs, invalidf("%d services, the limit is %d", t.Len(), MaxServices))
	}
	if t.counts.destinations > MaxDestinations {
		errs = append(errs, invalidf("%d destinations, the limit is %d", t.counts.destinations, MaxDestinations))
	}
	if t.counts.lists > MaxPortLists {
		errs = append(errs, invalidf("%d port lists, the limit is %d", t.counts.lists, MaxPortLists))
	}
	return errs
}

const mixedReason = "possible only with sync: {enabled: false}; the kernel cannot sync such connections"
