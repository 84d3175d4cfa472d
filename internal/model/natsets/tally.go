package natsets

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// MaxElements bounds the memory of the sets, and fits into one transaction.
const MaxElements = 400_000

// Remedy says how a table comes to need fewer elements.
const Remedy = "use fewer ranges of ports or fewer snat addresses, or ranges of whole blocks of 256 ports, such as 10240-20479"

// A Tally has the elements of a table. If they are too many, it leaves out the services that need most, until the rest
// fits. The result depends only on the last table. The zero value is ready to use.
type Tally struct {
	Limit int // 0: MaxElements
	// Exemptions selects the elements that services need beside firewalld, in place of those for snat and port lists.
	Exemptions bool

	table  ipvs.Table
	sizes  map[ipvs.ServiceKey]int  // of the services that need elements
	demand int64                    // their sum
	out    map[ipvs.ServiceKey]bool // those that are not in uses
	uses   map[Element]int
}

// Lacks reports whether the service k is left out.
func (y *Tally) Lacks(k ipvs.ServiceKey) bool { return y.out[k] }

// LeftOut returns the services that are left out, the smallest first.
func (y *Tally) LeftOut() []ipvs.ServiceKey { return slices.SortedFunc(maps.Keys(y.out), y.bySize) }

// Demand returns how many elements all services would need if they shared none.
func (y *Tally) Demand() int64 { return y.demand }

func (y *Tally) need(t ipvs.Table, k ipvs.ServiceKey) need {
	if y.Exemptions {
		return exemptionsOf(t, k)
	}
	return needOf(t, k)
}

func (y *Tally) bySize(a, b ipvs.ServiceKey) int {
	return cmp.Or(cmp.Compare(y.sizes[a], y.sizes[b]), a.Compare(b))
}

// Follow makes t the table. It tells changed, which may be nil, each time that an element comes or goes. While the
// tables fit, it takes time proportional to their difference.
func (y *Tally) Follow(t ipvs.Table, changed func(e Element, needed bool)) {
	if !y.Exemptions && !t.UsesSNAT() && !t.UsesPortLists() {
		t = ipvs.Table{}
	}
	if len(y.sizes) == 0 {
		y.sizes, y.out, y.uses = map[ipvs.ServiceKey]int{}, map[ipvs.ServiceKey]bool{}, map[Element]int{}
	}
	count := func(n need, step int) {
		n.each(func(e Element) {
			had := y.uses[e]
			if had+step == 0 {
				delete(y.uses, e)
			} else {
				y.uses[e] = had + step
			}
			if changed != nil && (had == 0 || had+step == 0) {
				changed(e, had == 0)
			}
		})
	}
	same := true
	for k := range differing(y.table, t) {
		old, next := y.need(y.table, k), y.need(t, k)
		if old.size == next.size && slices.Equal(old.runs, next.runs) {
			continue
		}
		if !y.out[k] {
			count(old, -1)
		}
		y.demand += int64(next.size - old.size)
		y.sizes[k], y.out[k], same = next.size, true, false
		if next.size == 0 {
			delete(y.sizes, k)
			delete(y.out, k)
		}
	}
	if y.table = t; !same {
		y.fill(count)
	}
}

// fill takes in the services that are out, the smallest first, and puts out the largest to make room. On the way, uses
// has at most twice the limit.
func (y *Tally) fill(count func(need, int)) {
	limit := cmp.Or(y.Limit, MaxElements)
	var candidates []ipvs.ServiceKey // those that may still fit, by size; nil until the limit is passed
	for _, k := range y.LeftOut() {
		if y.sizes[k] > limit || candidates != nil && y.bySize(k, candidates[len(candidates)-1]) > 0 {
			return
		}
		delete(y.out, k)
		count(y.need(y.table, k), 1)
		for len(y.uses) > limit {
			if candidates == nil {
				candidates = slices.SortedFunc(maps.Keys(y.sizes), y.bySize)
			}
			largest := candidates[len(candidates)-1]
			if candidates = candidates[:len(candidates)-1]; !y.out[largest] {
				y.out[largest] = true
				count(y.need(y.table, largest), -1)
			}
		}
	}
}

// differing yields each service whose need may differ between two tables once.
func differing(from, to ipvs.Table) iter.Seq[ipvs.ServiceKey] {
	keys := map[ipvs.ServiceKey]bool{}
	for before, after := range ipvs.Unshared(from, to) {
		keys[cmp.Or(before, after).Key] = true
	}
	if from.UsesSNAT() != to.UsesSNAT() {
		for s := range to.Services() {
			keys[s.Key] = true
		}
	}
	if !from.ListMarks().Equal(to.ListMarks()) {
		for k, mark := range to.Lists() {
			if from.ListMark(k) != mark {
				keys[k] = true
			}
		}
	}
	return maps.Keys(keys)
}
