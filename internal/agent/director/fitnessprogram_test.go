package director

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// crash ends the owner's program for a moment, with a final fault. It returns the number of moves until the next crash.
func (r *rota) crash(next time.Duration) int {
	owner := r.all[r.active]
	owner.always, owner.final = fault.TrackedProcess, true
	moves := r.run(250 * time.Millisecond)
	owner.always = ""
	return moves + r.run(next)
}

func TestCrashesOfWhoeverServesDoNotCircle(t *testing.T) {
	for _, n := range []int{2, 3} {
		r, moves := newRota(n), 0
		for range 300 {
			moves += r.crash(750 * time.Millisecond)
		}
		if moves < 2*hastyDeaths || moves > n*hastyDeaths {
			t.Errorf("%d directors: %d moves", n, moves)
		}
		r.run(soundTime)
		for i := range 20 {
			if r.crash(soundTime+time.Second) != 1 {
				t.Fatalf("%d directors: crash %d of a program that works in between moves nothing", n, i)
			}
		}
	}
}

func TestLongerCrashesMoveNoFasterThanTheDamping(t *testing.T) {
	r, moves := newRota(2), 0
	for range 40 {
		owner := r.all[r.active]
		owner.always = fault.TrackedProcess
		moves += r.run(time.Second)
		owner.always = ""
		moves += r.run(500 * time.Millisecond)
	}
	if limit := 2*hastyDeaths + 60/3; moves > limit {
		t.Errorf("%d moves in a minute, more than %d", moves, limit)
	}
}

func TestOldDeathsAreForgotten(t *testing.T) {
	var d deaths
	now := time.Unix(1e9, 0)
	for range hastyDeaths {
		d.note(now, true, true)
		d.note(now, false, false)
	}
	if soon := d; soon.note(now.Add(time.Second), true, true) || !d.note(now.Add(retryPause), true, true) {
		t.Error("a standby must remember them for a minute")
	}
}

func TestOnlyAFailingProgramIsDead(t *testing.T) {
	for name, c := range map[string]struct {
		fault          fault.Fault
		heldBack, dead bool
	}{
		"a process":                {fault.Fault{Code: fault.TrackedProcess}, false, true},
		"a check":                  {fault.Fault{Code: fault.TrackedCheck}, false, true},
		"a file of the owner":      {fault.Fault{Code: fault.TrackedFile, OwnerOnly: true}, false, true},
		"a check that passes":      {fault.Fault{Code: fault.TrackedCheck}, true, false},
		"an optional check":        {fault.Fault{Code: fault.TrackedCheck, Optional: true}, false, false},
		"a check without a result": {fault.Fault{Code: fault.TrackedUnknown}, false, false},
		"an inverted check":        {fault.Fault{Code: fault.TrackedCheck, Unwanted: true}, false, false},
		"a file":                   {fault.Fault{Code: fault.TrackedFile}, false, false},
		"a drain":                  {fault.Fault{Code: fault.Drained}, false, false},
	} {
		h := having(c.fault)
		h.active = true
		h.tracked[0].HeldBack = c.heldBack
		if f := rankOf(h); f.Dead != c.dead || f.Class == 0 || (f.Undamped().Class == 0) != c.heldBack {
			t.Errorf("%s: %+v", name, f)
		}
	}
}
