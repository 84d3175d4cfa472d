package ipvs

import (
	"cmp"
	"net/netip"
)

// Difference counts the differences between two tables.
type Difference struct {
	Settings bool `json:"settings"` // something other than the services differs
	Added    int  `json:"added"`    // services that only the second table has
	Changed  int  `json:"changed"`  // services that both have, with different settings or destinations; and lists with different ports
	Deleted  int  `json:"deleted"`  // services that only the first table has
}

// Difference counts the differences between t and next. It takes as long as Unshared.
func (t Table) Difference(next Table) Difference {
	d := Difference{Settings: !t.sameSettings(next)}
	for have, want := range Unshared(t, next) {
		switch {
		case have == nil:
			d.Added++
		case want == nil:
			d.Deleted++
		case !have.Equal(want):
			d.Changed++
		}
	}
	edited := len(next.EditedLists(t))
	d.Added, d.Changed, d.Deleted = d.Added-edited, d.Changed+edited, d.Deleted-edited
	return d
}

// Losses counts the services of a table that clients cannot use in the next table.
type Losses struct {
	Deleted int // services that the next table lacks
	Cut     int // services that lose their last destination, or whose address stops being a VIP
}

// Total returns the total number of lost services.
func (l Losses) Total() int { return l.Deleted + l.Cut }

// Losses counts the services of t that clients cannot use in next.
func (t Table) Losses(next Table) Losses {
	var l Losses
	released, edited := t.releasedVIPs(next), next.EditedLists(t)
	for have := range t.Services() {
		want := next.Service(cmp.Or(edited[have.Key], have.Key))
		switch {
		case want == nil:
			l.Deleted++
		case len(have.Destinations) > 0 && len(want.Destinations) == 0, have.Key.FWMark == 0 && released[have.Key.Addr]:
			l.Cut++
		}
	}
	return l
}

// releasedVIPs returns the virtual addresses of t that next does not have.
func (t Table) releasedVIPs(next Table) map[netip.Addr]bool {
	if t.SameVIPs(next) {
		return nil
	}
	released := map[netip.Addr]bool{}
	for _, vip := range t.AllVIPs() {
		released[vip.Prefix.Addr()] = true
	}
	for _, vip := range next.AllVIPs() {
		delete(released, vip.Prefix.Addr())
	}
	return released
}
