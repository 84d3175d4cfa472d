package director

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func optionally(code fault.Code, name string) fault.Fault {
	return fault.Fault{Code: code, Subject: fault.Subject{Tracked: name}, Message: name + " fails", Optional: true}
}

// rankOf returns what the cluster compares, for a director with two optional checks.
func rankOf(h eligibility) cluster.Fitness {
	h.optional = 2
	return new(Director).triedFitness(&h)
}

func TestOptionalChecksRank(t *testing.T) {
	a, b := optionally(fault.TrackedCheck, "a"), optionally(fault.TrackedFile, "b")
	preferred, cold := having(a), having()
	preferred.set.Preference, cold.synced = 100, false
	order := []eligibility{having(), preferred, having(a, b), cold}
	for _, code := range []fault.Code{fault.Drained, fault.Refused, fault.VIP, fault.TrackedCheck, fault.VIPLink} {
		order = append(order, having(fault.Fault{Code: code}))
	}
	for i := 1; i < len(order); i++ {
		if better, worse := rankOf(order[i-1]), rankOf(order[i]); !better.Helps(worse) {
			t.Errorf("%+v does not come before %+v", better, worse)
		}
	}
	if rankOf(having(a)).Class == 0 {
		t.Error("the beacons of a pair and failback see only the class, and it is 0")
	}
	unknown := optionally(fault.TrackedUnknown, "a")
	for _, h := range []eligibility{having(unknown), having(a, unknown)} {
		if got := rankOf(h); got.Compare(rankOf(having(a))) != 0 {
			t.Errorf("a check without a result does not rank as a failed one: %+v", got)
		}
	}
	needed := unknown
	if needed.Optional = false; !rankOf(having(fault.Fault{Code: fault.Drained})).Fitter(rankOf(having(a, needed))) {
		t.Error("an optional check hides that the same object is needed, and has no result")
	}
	if a.Groups = ipvs.GroupNamesOf("reader"); rankOf(having(a)).Class != 0 {
		t.Error("a check counts for another group")
	}
}

func TestOptionalCheckIsNoFault(t *testing.T) {
	for code, listed := range map[fault.Code]int{fault.TrackedCheck: 0, fault.TrackedInterface: 0, fault.TrackedUnknown: 1} {
		c := condition{eligibility: having(optionally(code, "a"))}
		lacks, _ := c.standing()
		if faults, f := c.faults(), c.fitness(); len(faults) != listed || !eligible(f) || len(f.Reasons) > 0 || lacks != "" {
			t.Errorf("%s: faults %v, fitness %+v, lacks %q", code, faults, f, lacks)
		}
	}
}

func TestOptionalCheckWithdrawsNoAnycastAddress(t *testing.T) {
	_, layout := mixedTable(t)
	f := optionally(fault.TrackedCheck, "a")
	for _, f.Optional = range []bool{true, false} {
		h := having(f)
		if h.layout = layout; (len(h.groupObstacles()) == 0) != f.Optional {
			t.Errorf("optional is %t: obstacles %v", f.Optional, h.groupObstacles())
		}
	}
}

func TestOptionalCheckDoesNotRankPrimaries(t *testing.T) {
	h := having(optionally(fault.TrackedCheck, "a"))
	if h.primary = true; rankOf(h).Class != 0 {
		t.Errorf("another primary would get the address: %+v", rankOf(h))
	}
	// Another director has the same check with primary: true.
	if h.tracked[0].Code = fault.NotPrimary; !rankOf(h).Barred || !h.fitness().Barred {
		t.Error("optional: true lifts a bar")
	}
}

func TestOptionalCheckExplainsAHeldFailback(t *testing.T) {
	h := having(optionally(fault.TrackedCheck, "a"))
	if list := h.handicaps(h.faults(), "d1"); len(list) != 1 || list[0].Why != "an optional check does not pass: a fails" {
		t.Errorf("status would promise a failback to an eligible director: %+v", list)
	}
}

func TestOptionalCheckRisksNoMoveToAFailedOwner(t *testing.T) {
	other := cluster.Fitness{Failed: &lease.Failure{Fitness: rankOf(having(fault.Fault{Code: fault.VIP}))}}
	if other.Helps(rankOf(having(optionally(fault.TrackedCheck, "a")))) {
		t.Error("a working VIP would move")
	}
	if content := rankOf(having(optionally(fault.TrackedCheck, "a"))); !(cluster.Fitness{Failed: &lease.Failure{Fitness: content}}).Helps(content) {
		t.Error("a director that has only failed the optional check gets no further try")
	}
	if !other.Helps(rankOf(having(fault.Fault{Code: fault.Drained}))) {
		t.Error("a drained owner would keep its VIPs")
	}
}
