package director

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// Claim returns what a failback to or from this director depends on, apart from its fitness and its connections.
func (d *Director) Claim() cluster.Claim {
	r := d.role.Get()
	h := d.eligibility(r)
	list := slices.Concat(h.faults(), d.servers.Faults(r.Active), h.kernel.Warnings, h.vips.Warnings, d.programs())
	for _, notice := range d.notices {
		if f := notice(); f != nil {
			list = append(list, *f)
		}
	}
	return cluster.Claim{Preference: h.set.Preference, Handicaps: slices.Concat(h.primaryHandicap(), h.handicaps(list, d.cfg.Node), d.newVIPs.Handicaps())}
}

// handicaps returns those of the faults of node that would make it serve worse as the owner of any slot.
func (h eligibility) handicaps(faults []fault.Fault, node string) (list []cluster.Handicap) {
	for _, f := range faults {
		rule := f.Code.Rule()
		if !rule.Hinders && !f.OnlyRanks() { // status then says why an eligible director gets no failback
			continue
		}
		if f.Code == fault.Firewall { // directors compare their handicaps, and 0.8.0 gives this one no subject
			f.Subject = fault.Subject{}
		}
		var concerned slot.Set
		for h.slot = range h.slots.InUse().All() {
			// The active director judges the real servers for all, wherever their addresses are.
			concerned = concerned.With(h.slot, h.concerns(f) || h.slot == slot.Default && f.Code == fault.ServersMissed)
		}
		if concerned == 0 {
			continue
		}
		one := cluster.Handicap{
			Why: sentence(f), Remedy: cmp.Or(f.Remedy, rule.Remedy), Pins: f.Code == fault.AttachUnanswered, Spares: h.slots.InUse() &^ concerned,
		}
		if f.Harmless() {
			one.Remedy = "none is needed; the failback follows when the check passes"
		}
		switch {
		case failedToAttach(f):
			one.Remedy = "repair the commands of vip.attach there, and once it is eligible, run: ipvs-ha transfer " + node
			if id := h.slots.Home(f.Address); id != slot.Default {
				one.Remedy += " --group " + h.slots.Name(id)
			}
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

// isLastResort reports whether this director is a standby that has failed to attach a VIP of the slot, or could not start
// its program. The cluster then sees it with the lowest preference.
func (h *eligibility) isLastResort(programs []fault.Fault) bool {
	hinders := func(f fault.Fault) bool { return (failedToAttach(f) || f.Code.Rule().Unready) && h.concerns(f) }
	return !h.active && (slices.ContainsFunc(h.attach, hinders) || slices.ContainsFunc(programs, hinders))
}
