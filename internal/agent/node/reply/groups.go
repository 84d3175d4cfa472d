package reply

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// AddFor adds faults that count for one group to list. One that list has for another group gains this group instead.
func AddFor(list []api.Fault, group string, faults ...api.Fault) []api.Fault {
	others := len(list)
	for _, f := range faults {
		i := slices.IndexFunc(list[:others], func(o api.Fault) bool {
			return o.Code == f.Code && o.Severity == f.Severity && o.Blocks == f.Blocks && o.Object == f.Object && o.Message == f.Message && slices.Equal(o.Nodes, f.Nodes)
		})
		switch {
		case i < 0:
			f.Groups = ipvs.GroupNamesOf(group)
			list = append(list, f)
		case !list[i].Concerns(group):
			list[i].Groups = ipvs.GroupNamesOf(append(list[i].Groups.List(), group)...)
		}
	}
	return list
}
