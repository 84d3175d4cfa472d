// Package tracked says which groups follow which tracked checks, in the whole cluster. Each director has its own file,
// and declares its checks to the others. Every decision about a primary reads the same Cluster. It does no I/O.
//
// Its readers are the fitness, failback, a reload, the guard of writes and the automatic rollback.
package tracked

import (
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Check is an entry of a director's track.
type Check struct {
	Name string `json:"name"` // for people, without the director's own address
	// Digests stand for what Name leaves out, such as arguments. Two entries are the same check if they share one.
	Digests []string        `json:"digests,omitempty"`
	Primary bool            `json:"primary,omitempty"`
	Groups  ipvs.GroupNames `json:"groups,omitzero"` // empty: all
	// Nameless is the digest without the director's own name. It proves less, because a database may be called like a host.
	Nameless string `json:"nameless,omitempty"`
}

// Covers reports whether c counts for a group.
func (c Check) Covers(group string) bool { return c.Groups.IsZero() || c.Groups.Has(group) }

// Same reports whether c and o test the same thing. Of a check that comes from a status, only the name is known.
func (c Check) Same(o Check) bool {
	return c.Name == o.Name && (c.Digests == nil || o.Digests == nil ||
		slices.ContainsFunc(c.Digests, func(d string) bool { return slices.Contains(o.Digests, d) }))
}

// A Director is a member with its checks, in the order of its file.
type Director struct {
	Name   string
	Checks []Check
}

// HasPrimary reports whether d has a check with "primary: true".
func (d Director) HasPrimary() bool {
	return slices.ContainsFunc(d.Checks, func(c Check) bool { return c.Primary })
}

// A Cluster has this node, and the directors that track something. One that is down counts with its last declaration.
type Cluster []Director

// Follows reports whether a group follows a primary.
func (c Cluster) Follows(group string) bool {
	return slices.ContainsFunc(c, func(d Director) bool { return d.primaries(group) != nil })
}

// primaries returns the indexes of d's primary checks for a group.
func (d Director) primaries(group string) (list []int) {
	for i, c := range d.Checks {
		if c.Primary && c.Covers(group) {
			list = append(list, i)
		}
	}
	return list
}

// A Binding says what makes one director the primary of one group. It is zero if the group follows no primary.
type Binding struct {
	Checks []int // these of the director's checks must pass
	// Lacks is the name of a primary check that the director By has, and this one does not. It never serves the group.
	Lacks, By string
}

// Bind returns what d must pass to serve a group. Its own primary checks for the group decide. If it has none, those of
// another director do, or one forgotten entry would let a replica serve. The same check without the key then counts as
// if it had the key, so that the key can be added and removed on one director at a time.
func (c Cluster) Bind(d Director, group string) (b Binding) {
	if own := d.primaries(group); own != nil {
		return Binding{Checks: own}
	}
	for _, other := range c {
		found, lacks := d.match(other, group)
		if b.Checks = append(b.Checks, found...); lacks != "" && b.Lacks == "" {
			b.Lacks, b.By = lacks, other.Name
		}
	}
	if b.Checks != nil { // directors may name their checks differently, so one director's are enough
		slices.Sort(b.Checks)
		return Binding{Checks: slices.Compact(b.Checks)}
	}
	return b
}

// match returns the checks of d that are the same as other's primary checks for a group, or the name of one that it lacks.
func (d Director) match(other Director, group string) (found []int, lacks string) {
	for _, i := range other.primaries(group) {
		want := other.Checks[i]
		same := d.same(want)
		if same == nil {
			same = d.withOwnName(other, want, group)
		}
		// Of several checks that cannot be told apart, an entry for another group may stand for the wrong one.
		borrowed := slices.ContainsFunc(same, func(i int) bool { return !d.Checks[i].Covers(group) })
		alike := slices.DeleteFunc(other.same(want), func(i int) bool { return !borrowed && !other.Checks[i].Covers(group) })
		if len(same) == 0 || want.vague() && len(same) < len(alike) {
			return nil, want.Name
		}
		found = append(found, same...)
	}
	return found, ""
}

// withOwnName returns d's checks for a group that differ from want only in the directors' names. One that other has too,
// word for word, tests something else.
func (d Director) withOwnName(other Director, want Check, group string) (list []int) {
	for i, c := range d.Checks {
		if c.Name == want.Name && c.Nameless != "" && c.Nameless == want.Nameless && c.Covers(group) && other.same(c) == nil {
			list = append(list, i)
		}
	}
	return list
}

// vague reports whether checks with the name of c may differ: without digests, arguments, query and match are unknown.
func (c Check) vague() bool {
	kind, _, _ := strings.Cut(c.Name, " ")
	return c.Digests == nil && (kind == "exec" || kind == "http" || kind == "process")
}

func (d Director) same(want Check) (list []int) {
	for i, c := range d.Checks {
		if c.Same(want) {
			list = append(list, i)
		}
	}
	return list
}
