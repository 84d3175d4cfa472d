package primacy

import (
	"cmp"
	"maps"
	"slices"
)

const (
	// maxLineage is the number of directors that a lineage keeps.
	maxLineage = 16
	// maxGroups is the number of lineages that a member keeps.
	maxGroups = 4096
)

// A Lineage has, for the id of each director that has served as a database's primary, the serial number of its last
// takeover. A later takeover has a higher number. A Lineage is immutable.
type Lineage map[string]int64

// compare orders two directors, the newer first.
func (l Lineage) compare(a, b string) int { return cmp.Or(cmp.Compare(l[b], l[a]), cmp.Compare(a, b)) }

// incumbent returns the director that has taken over last, or "".
func (l Lineage) incumbent() (last string) {
	var newest int64
	for id, serial := range l {
		if serial > newest || serial == newest && id < last {
			last, newest = id, serial
		}
	}
	return last
}

// newest returns the serial number of the incumbent, or 0.
func (l Lineage) newest() int64 { return l[l.incumbent()] }

// merge returns all that l and other know.
func (l Lineage) merge(other Lineage) Lineage {
	for id, serial := range other {
		if id == "" || serial <= l[id] {
			continue
		}
		merged := Lineage{}
		maps.Copy(merged, l)
		merged[id] = serial
		if len(merged) > maxLineage {
			delete(merged, slices.MaxFunc(slices.Collect(maps.Keys(merged)), merged.compare))
		}
		l = merged
	}
	return l
}

// with returns l after a takeover. The wall clock, in milliseconds, orders takeovers that know nothing of each other.
func (l Lineage) with(id string, wall int64) Lineage {
	return l.merge(Lineage{id: max(l.newest()+1, wall)})
}
