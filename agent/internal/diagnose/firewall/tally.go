package firewall

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A tally makes one fault of several alike: the first, with the number of the others and the groups of all.
type tally struct {
	first  fault.Fault
	count  int
	groups map[string]bool // empty if the table has no groups
}

func (t *tally) add(table ipvs.Table, f fault.Fault) {
	if t.count++; t.count == 1 {
		*t = tally{first: f, count: 1, groups: map[string]bool{}}
	}
	if len(table.Groups()) == 0 {
		return
	}
	t.groups[table.GroupName(cmp.Or(f.Address, f.Service.Addr))] = true
	if f.Service.FWMark == 0 {
		return
	}
	for _, g := range table.Groups() { // a mark may stand for any address of its family
		if slices.ContainsFunc(g.VIPs, func(a netip.Addr) bool { return ipvs.FamilyOf(a) == f.Service.Family }) {
			t.groups[g.Name] = true
		}
	}
}

// fault returns the zero value if nothing was added.
func (t *tally) fault() fault.Fault {
	f := t.first
	f.Groups = ipvs.GroupNamesOf(slices.Collect(maps.Keys(t.groups))...)
	f.More = max(t.count-1, 0)
	if f.Object == "" && t.count > 1 {
		f.Message += fmt.Sprintf(", and %d more like it", t.count-1)
	}
	return f
}
