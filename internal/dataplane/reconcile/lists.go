package reconcile

import (
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Inside the Loop, a port list is the firewall-mark service that the kernel has, so that an edit of its ports changes
// nothing there. Callers use the operator's keys, except in Status.Traffic.

// translated is a desired table in both forms.
type translated struct{ given, kernel ipvs.Table }

// of returns the kernel's form of t. The same table gives the same object.
func (c *translated) of(t ipvs.Table) ipvs.Table {
	if !t.Same(c.given) {
		c.given, c.kernel = t, t.ForKernel()
	}
	return c.kernel
}

// asWritten returns the faults with the operator's keys in place of the marks of t.
func asWritten(t ipvs.Table, faults []fault.Fault) []fault.Fault {
	if !t.UsesPortLists() {
		return faults
	}
	faults = slices.Clone(faults)
	for i := range faults {
		f := &faults[i]
		if list := t.WrittenKey(f.Service); list != f.Service {
			names := strings.NewReplacer(f.Service.String(), list.String())
			f.Service, f.Object, f.Message = list, names.Replace(f.Object), names.Replace(f.Message)
		}
	}
	return faults
}

// meetsWritten reports whether open, which has the kernel's keys for t, has one of the operator's services in named.
func meetsWritten(t ipvs.Table, named, open map[ipvs.ServiceKey]bool) bool {
	for k := range named {
		if open[t.KernelKey(k)] || k.IsList() && t.ListMark(k) == 0 && len(open) > 0 { // the mark of a deleted list is unknown
			return true
		}
	}
	return false
}
