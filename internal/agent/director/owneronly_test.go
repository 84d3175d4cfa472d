package director

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/director/declared"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
)

func TestProgramThatFollowsDoesNotCircle(t *testing.T) {
	for worked, want := range map[bool]int{false: 1, true: 2 * earlyCrashes} {
		r := newRota(2)
		r.active = 1
		for _, c := range r.all {
			c.asOwner, c.ownerOnly, c.worked = fault.TrackedProcess, true, worked
		}
		if moves := r.run(55 * time.Second); moves != want {
			t.Errorf("it comes up first: %t; %d moves, want %d", worked, moves, want)
		}
		if moves := r.run(10 * time.Minute); moves == 0 || moves > 8 {
			t.Errorf("it comes up first: %t; %d further tries", worked, moves)
		}
	}
}

func TestOwnerWhoseProgramRunsAgainExpectsNoFailure(t *testing.T) {
	r := newRota(2)
	c := r.all[1]
	r.active, c.asOwner, c.ownerOnly = 1, fault.TrackedProcess, true
	if r.run(5 * time.Second); c.fitness.Failed == nil {
		t.Fatal("the failed start is not remembered")
	}
	r.active, c.asOwner = 1, ""
	if r.run(time.Second); c.fitness.Failed != nil {
		t.Errorf("%+v", c.fitness.Failed)
	}
}

func TestOwnerOnlyCheckProvesNoPrimary(t *testing.T) {
	own := declared.Own(&configs.Config{Node: "d1", Track: []configs.Tracked{{File: "/run/primary", OwnerOnly: true}}})
	other := declared.Own(&configs.Config{Node: "d2", Track: []configs.Tracked{{File: "/run/primary", Primary: true}}})
	if b := (tracked.Cluster{own, other}).Bind(own, "default"); b.Lacks == "" {
		t.Errorf("a replica could serve: %+v", b)
	}
}

func TestProgramReturnsToWhereItHasRun(t *testing.T) {
	for _, drained := range []bool{false, true} {
		r := newRota(2)
		ran, broken := r.all[1], r.all[0]
		r.active = 1
		ran.asOwner, ran.ownerOnly, ran.worked, ran.drained = fault.TrackedProcess, true, true, drained
		broken.asOwner, broken.ownerOnly = fault.TrackedProcess, true
		if moves := r.run(55 * time.Second); moves == 0 || moves > 2*(1+earlyCrashes) || r.active != 1 {
			t.Errorf("drained: %t; after %d moves, director %d has the VIPs", drained, moves, r.active)
		}
	}
}
