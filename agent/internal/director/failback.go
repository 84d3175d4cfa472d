package director

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

// Claim returns what a failback to or from this director depends on, apart from its fitness and its connections.
func (d *Director) Claim() cluster.Claim {
	r := d.role.Get()
	h := d.eligibility(r)
	list := slices.Concat(h.faults(), d.servers.Faults(r.Active), h.kernel.Warnings, h.vips.Warnings)
	for _, notice := range d.notices {
		if f := notice(); f != nil {
			list = append(list, *f)
		}
	}
	return cluster.Claim{Preference: h.set.Preference, Handicaps: handicaps(list, h.layout, d.cfg.Node)}
}

// handicaps returns those of the faults of node that would make it serve worse as the active director.
func handicaps(faults []fault.Fault, layout *fault.Layout, node string) (list []cluster.Handicap) {
	for _, f := range faults {
		rule := f.Code.Rule()
		// The active director judges the real servers for all, wherever their addresses are.
		if !rule.Hinders || !layout.Active(f) && f.Code != fault.ServersMissed {
			continue
		}
		one := cluster.Handicap{Why: sentence(f), Remedy: cmp.Or(f.Remedy, rule.Remedy), Pins: f.Code == fault.AttachUnanswered}
		switch {
		case failedToAttach(f):
			one.Remedy = "repair the commands of vip.attach there, and once it is eligible, run: ipvs-ha transfer " + node
		case f.Object == "" && f.Subject == fault.Subject{}: // nothing else tells two of them apart
			one.Key = fmt.Sprint(f.Code, " ", f.Message)
		default:
			one.Key = fmt.Sprint(f.Code, " ", f.Object, " ", f.Subject, " ", f.More)
		}
		list = append(list, one)
	}
	return list
}

func failedToAttach(f fault.Fault) bool {
	return f.Code == fault.AttachFailed || f.Code == fault.AttachFailedBefore
}

// isLastResort reports whether this director is a standby whose last attempt to attach a VIP of the slot has failed. The
// cluster then sees it with the lowest preference, which members of all releases understand.
func (h eligibility) isLastResort() bool {
	return !h.active && slices.ContainsFunc(h.attach, func(f fault.Fault) bool { return failedToAttach(f) && h.concerns(f) })
}
