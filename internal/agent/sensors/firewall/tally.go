package firewall

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	verdicts "github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A tally makes one fault of several alike: the first, with the number of the others and the share of each group.
type tally struct {
	first    fault.Fault
	count    int
	groups   map[string]int // empty if the table has no groups
	groupsOf func(ipvs.ServiceKey) []string
}

func (t *tally) add(table ipvs.Table, f fault.Fault) {
	if t.count++; t.count == 1 {
		*t = tally{first: f, count: 1, groups: map[string]int{}, groupsOf: verdicts.GroupsOf(table)}
	}
	if len(table.Groups()) == 0 {
		return
	}

	subject := f.Service
	if f.Address.IsValid() {
		subject = ipvs.ServiceKey{Addr: f.Address}
	}
	for _, name := range t.groupsOf(subject) {
		t.groups[name]++
	}
}

// faults returns the fault, unless nothing was added.
func (t *tally) faults() []fault.Fault { return either(t.count == 0, nil, []fault.Fault{t.fault()}) }

// fault returns the zero value if nothing was added.
func (t *tally) fault() fault.Fault {
	f := t.first
	f.Groups = ipvs.GroupNamesOf(slices.Collect(maps.Keys(t.groups))...)
	f.More = max(t.count-1, 0)
	if len(t.groups) > 1 {
		f.Counts = new(t.groups)
	}
	if f.Object == "" && t.count > 1 {
		f.Message += fmt.Sprintf(", and %d more like it", t.count-1)
	}
	return f
}
