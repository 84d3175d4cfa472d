package attach

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// offerTime is how long a director with some working addresses offers to hand over because of another address. After
// that it stays: the others have failed too, and each new try would interrupt the addresses that work.
const offerTime = 30 * time.Second

// faults returns at most one fault of each code for each group. Its address makes it count only for that group.
func (r *rules) faults(now time.Time) (list []fault.Fault) {
	owned, here := r.slotsWith(func(a *address) bool { return a.owned }), r.someHere()
	served := r.slotsWith(func(a *address) bool { return a.attached })
	add := func(a *address, code fault.Code, since time.Time, message func() string) {
		if i := slices.IndexFunc(list, func(f fault.Fault) bool { return f.Code == code && r.byVIP[f.Address].slot == a.slot }); i >= 0 {
			list[i].More++
		} else {
			list = append(list, fault.Fault{Code: code, Subject: fault.Subject{Address: a.vip}, Object: "vip " + a.vip.String(), Message: message(), Remedy: a.remedyFor(code), Since: since})
		}
	}
	for _, a := range r.list {
		owner, some, serves, role := owned.Has(a.slot), here.Has(a.slot), served.Has(a.slot), "active"
		if a.slot != slot.Default {
			role = "its owner"
		}
		late := func() string { return fmt.Sprintf("not attached within %v: %s", r.timeout, a.obstacle()) }
		unsure := func() string { return "cannot ask the provider: " + a.problem }
		// One address that never arrives, such as a mistyped one, does not hide that the others are served.
		if a.attaching() && !(serves && r.overdue(now, a)) {
			add(a, fault.Attaching, a.since, func() string { return "attaching: " + a.obstacle() })
		}
		switch {
		case a.gaveUp && r.hopeless(now, a, some) && (!some || now.Sub(a.failedAt) < offerTime):
			add(a, fault.AttachFailed, a.failedAt, late)
		case r.overdue(now, a):
			add(a, fault.Attach, a.began, late)
		case !owner && !a.failedAt.IsZero():
			add(a, fault.AttachFailed, a.failedAt, func() string {
				return fmt.Sprintf("was not attached within %v when this director was %s", r.timeout, role)
			})
		case !owner && a.unknowns >= doubts:
			add(a, fault.AttachUnknown, a.unknownAt, unsure)
		case a.unknowns > 0 && !a.attaching():
			add(a, fault.AttachUnanswered, a.unknownAt, unsure)
		}
		if !owner && r.failed[a.vip] && a.failedAt.IsZero() {
			add(a, fault.AttachFailedBefore, a.since, func() string { return "was not attached when this director was last " + role })
		}
	}
	return list
}

// remedyFor returns "" if the remedy of the code says all.
func (a *address) remedyFor(code fault.Code) string {
	if a.remedy == "" {
		return ""
	}
	return code.Rule().Remedy + "; " + a.remedy
}

// obstacle says why a is not attached yet.
func (a *address) obstacle() string { return cmp.Or(a.refusal, a.problem, waiting) }

const waiting = "the provider has not confirmed the move"
