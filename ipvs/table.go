package ipvs

import (
	"iter"

	"github.com/hashicorp/go-immutable-radix/v2"
)

// Table is a virtual service table: all services and the settings that belong to them. It is
// immutable, cheap to copy and safe for concurrent use. Apply returns a new Table that shares
// the unchanged services with the old one, and takes time proportional to the changes. The zero value
// is the empty table.
type Table struct {
	sync     Sync
	timeouts Timeouts
	stay     bool
	vips     VIPs                   // normalized
	groups   Groups                 // normalized
	checks   Checks                 // normalized
	services *iradix.Tree[*Service] // by ServiceKey.sortable; nil = empty. The services are never modified
	last     *edit                  // the last change of services; nil = unknown
	counts   counts                 // totals of services
	lists    *listIndex             // of the port lists
	hosts    *byte                  // identity of the service addresses that VIPs returns; a change replaces it
}

// counts are the totals for rules that concern all services. They are kept up to date so that a
// change does not have to visit all services.
type counts struct {
	destinations int
	mixed        int // services with a destination of a different address family
	checked      int // services with a health check
	snat         int // services with SNAT
	pools        int // those with several addresses
	lists        int // port lists
	delayed      int // services with a DeleteDelay other than NoDelay
	undelayed    int // those with NoDelay
	removing     int // services with a Health.RemoveAfter
	persistent   int
}

// add adds s n times; n may be negative. A nil s counts as nothing.
func (c *counts) add(s *Service, n int) {
	if s == nil {
		return
	}
	c.destinations += n * len(s.Destinations)
	if _, mixed := s.MixedFamilies(); mixed {
		c.mixed += n
	}
	if s.Checked() {
		c.checked += n
	}
	if !s.SNAT.IsZero() {
		c.snat += n
	}
	if s.SNAT.IsPool() {
		c.pools += n
	}
	if s.Key.IsList() {
		c.lists += n
	}
	if s.Health.RemoveAfter != 0 {
		c.removing += n
	}
	if s.DeleteDelay.length() != 0 {
		c.delayed += n
	}
	if s.DeleteDelay == NoDelay {
		c.undelayed += n
	}
	if s.Persistence.Timeout != 0 {
		c.persistent += n
	}
}

// UsesPersistence reports whether a service of t is persistent.
func (t Table) UsesPersistence() bool { return t.counts.persistent > 0 }

// TableOf returns a table of the given services in canonical form. It does not validate them: a
// kernel may have services that this package refuses. If two services have the same key, the
// last one wins.
func TableOf(services ...Service) Table {
	b := Builder{}
	for _, s := range services {
		n := s.Normalize()
		b.Set(&n)
	}
	return b.Table()
}

// Builder builds a large table like TableOf, but one service at a time and without
// copying. The zero value is an empty table.
type Builder struct {
	services *iradix.Txn[*Service]
	counts   counts
}

// Set adds s, which must be in canonical form, see Service.Normalize, and must not be modified
// afterwards. If two services have the same key, the last one wins.
func (b *Builder) Set(s *Service) {
	if b.services == nil {
		b.services = iradix.New[*Service]().Txn()
	}
	old, _ := b.services.Insert(s.Key.sortable(nil), s)
	b.counts.add(old, -1)
	b.counts.add(s, 1)
}

// Table returns the table. b must not be used afterwards.
func (b *Builder) Table() Table {
	if b.services == nil {
		return Table{}
	}
	return Table{services: b.services.CommitOnly(), counts: b.counts, hosts: new(byte)}.WithListMarks(ListMarks{})
}

// Sync returns the connection sync settings.
func (t Table) Sync() Sync { return t.sync }

// Timeouts returns the connection timeouts.
func (t Table) Timeouts() Timeouts { return t.timeouts }

// Checks returns the health check definitions. They must not be modified.
func (t Table) Checks() Checks { return t.checks }

// WithoutServices returns a table with the settings of t.
func (t Table) WithoutServices() Table {
	return Table{sync: t.sync, timeouts: t.timeouts, stay: t.stay, vips: t.vips, groups: t.groups, checks: t.checks}
}

// Len returns the number of services.
func (t Table) Len() int {
	if t.services == nil {
		return 0
	}
	return t.services.Len()
}

// Destinations returns the number of destinations of all services.
func (t Table) Destinations() int { return t.counts.destinations }

// Checked reports whether a destination of t has a health check.
func (t Table) Checked() bool { return t.counts.checked > 0 }

// RemovesServers reports whether t lets the cluster take servers out of the kernels by itself.
func (t Table) RemovesServers() bool {
	return t.Checked() || t.UsesDeleteDelay() || t.stay && t.UsesPersistence()
}

// Services yields the services in key order. They must not be modified.
func (t Table) Services() iter.Seq[*Service] {
	return func(yield func(*Service) bool) {
		if t.services != nil {
			t.services.Root().Walk(func(_ []byte, s *Service) bool { return !yield(s) })
		}
	}
}

// Service returns the service with key k, or nil. It must not be modified.
func (t Table) Service(k ServiceKey) *Service {
	if t.services == nil {
		return nil
	}
	var buffer [maxSortable]byte
	s, _ := t.services.Get(k.sortable(buffer[:0]))
	return s
}

// Bare returns the table as a kernel stores it: services in their bare form, without settings.
func (t Table) Bare() Table {
	b := Builder{}
	for s := range t.ForKernel().Services() {
		bare := s.Bare()
		b.Set(&bare)
	}
	return b.Table()
}

// Same reports whether t and o are the same object, without comparing their contents. Apply and
// Replace return the original table if nothing changes. Other equal tables may not be the same.
func (t Table) Same(o Table) bool {
	return t.services == o.services && t.lists == o.lists && t.sameSettings(o)
}

func (t Table) sameSettings(o Table) bool {
	return t.sync == o.sync && t.timeouts == o.timeouts && t.stay == o.stay &&
		t.vips.Equal(o.vips) && t.groups.Equal(o.groups) && t.checks.Equal(o.checks)
}

// Equal reports whether t and o are the same in every service and setting.
func (t Table) Equal(o Table) bool {
	if !t.sameSettings(o) || t.Len() != o.Len() {
		return false
	}
	for a, b := range Unshared(t, o) {
		if a == nil || b == nil || !a.Equal(b) {
			return false
		}
	}
	return true
}

// Replace returns o as the successor of t: services that are equal in both become the objects of
// t, so that Unshared yields only the differences. If o equals t, Replace returns t itself. Port
// lists keep the marks that they have in t.
func (t Table) Replace(o Table) Table {
	var services *iradix.Txn[*Service]
	if t.services == nil {
		services = iradix.New[*Service]().Txn()
	} else {
		services = t.services.Txn()
	}
	next, changed, moved := t, false, false
	for have, want := range Unshared(t, o) {
		switch {
		case want == nil:
			services.Delete(have.Key.sortable(nil))
		case have != nil && have.Equal(want):
			continue
		default:
			services.Insert(want.Key.sortable(nil), want)
		}
		changed, moved = true, moved || hostsDiffer(have, want)
	}
	next.sync, next.timeouts, next.vips, next.checks, next.counts = o.sync, o.timeouts, o.vips, o.checks, o.counts
	next.groups = o.groups
	next.stay = o.stay
	if changed {
		next.services, next.last = services.CommitOnly(), nil
	}
	if moved {
		next.hosts = o.hosts
	}
	return next.withListMarks(t.ListMarks(), t)
}
