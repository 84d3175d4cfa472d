package director

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// A candidate is a director in a rota.
type candidate struct {
	trial   trial
	asOwner fault.Code // a fault that it has whenever it is active
	lacking int
	linger  time.Duration // for how long asOwner outlasts the role
	always  fault.Code    // one that it has in any role
	final   bool          // of always
	drained bool
	// These describe asOwner.
	ownerOnly, worked bool

	faults  []fault.Fault
	fitness cluster.Fitness
	owned   time.Time // when it was last active
	unfit   time.Time // when it last had a fault that counts
}

// A rota is a cluster whose leader hands over by the rules of package cluster. The first director is active.
type rota struct {
	now    time.Time
	all    []*candidate
	active int
}

func newRota(n int) *rota {
	r := &rota{now: time.Unix(1e9, 0)}
	for range n {
		r.all = append(r.all, &candidate{})
	}
	r.run(time.Minute)
	return r
}

// run lets time pass, and returns the number of moves.
func (r *rota) run(d time.Duration) (moves int) {
	for end := r.now.Add(d); r.now.Before(end); r.now = r.now.Add(250 * time.Millisecond) {
		for i, c := range r.all {
			c.look(r.now, i == r.active)
		}
		best := -1
		for i, c := range r.all {
			steady := c.fitness.Class != 0 || r.all[r.active].fitness.Dead || r.now.Sub(c.unfit) >= 3*time.Second
			if steady && c.fitness.Helps(r.all[r.active].fitness) && (best < 0 || c.fitness.CompareTried(r.all[best].fitness) < 0) {
				best = i
			}
		}
		if best >= 0 {
			r.active, moves = best, moves+1
		}
	}
	return moves
}

func (c *candidate) look(now time.Time, active bool) {
	h := eligibility{now: now, active: active, caughtUp: true, synced: true, kernel: reconcile.Status{LastFull: now}}
	if h.set.Drained = c.drained; c.always != "" {
		h.tracked = append(h.tracked, fault.Fault{Code: c.always, Final: c.final})
	}
	if active {
		c.owned = now
	}
	if c.asOwner != "" && now.Sub(c.owned) <= c.linger {
		h.tracked, h.lacking = append(h.tracked, fault.Fault{Code: c.asOwner, Linger: c.linger, OwnerOnly: c.ownerOnly, Worked: c.worked}), c.lacking
	}
	fault.Date(h.tracked, c.faults, now)
	c.faults = slices.Clone(h.tracked)
	c.fitness = c.trial.rank(&h, h.activeFaults())
	if c.fitness.Class != 0 {
		c.unfit = now
	}
}

func (r *rota) breakAll(code fault.Code) {
	for _, c := range r.all {
		c.asOwner = code
	}
}

func TestFaultsOfEveryOwnerDoNotRotateTheVIPs(t *testing.T) {
	for _, code := range []fault.Code{fault.VIPAddresses, fault.VIPAnnouncements, fault.VIPFence, fault.Sync, fault.TrackedCheck} {
		for _, n := range []int{2, 3, 5} {
			r := newRota(n)
			r.breakAll(code)
			if moves := r.run(55 * time.Second); moves < n-1 || moves > n {
				t.Errorf("%s, %d directors: %d moves at first; each must try once", code, n, moves)
			}
			if moves := r.run(10 * time.Minute); moves == 0 || moves > 3*n {
				t.Errorf("%s, %d directors: %d moves in ten minutes", code, n, moves)
			}
			r.breakAll("")
			if moves := r.run(time.Minute); moves != 0 || r.all[r.active].fitness.Failed != nil {
				t.Errorf("%s, %d directors: after the repair, %d moves and %+v", code, n, moves, r.all[r.active].fitness)
			}
		}
	}
}

func TestAFailedDirectorRemainsALastResort(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*candidate)
		moves int
	}{
		"the same fault, later": {func(c *candidate) { c.asOwner = fault.VIPAddresses }, 1},
		"a lost program":        {func(c *candidate) { c.always = fault.TrackedProcess }, 1},
		"a drain":               {func(c *candidate) { c.drained = true }, 2}, // there and back
	} {
		r := newRota(2)
		r.all[0].asOwner = fault.VIPAddresses
		if r.run(20 * time.Second); r.active != 1 {
			t.Fatal("no move to the healthy director")
		}
		c.spoil(r.all[1])
		if moves := r.run(30 * time.Second); moves != c.moves {
			t.Errorf("%s: %d moves, want %d", name, moves, c.moves)
		}
	}
}

func TestTheOwnerThatLacksFewestVIPsStays(t *testing.T) {
	r := newRota(2)
	r.breakAll(fault.VIPAddresses)
	r.all[0].lacking, r.all[1].lacking = 1, 2
	if moves := r.run(50 * time.Second); moves != 2 {
		t.Errorf("%d moves, want there and back", moves)
	}
}

func TestProgramsThatFailInTurnMoveTheVIPsEachTime(t *testing.T) {
	r := newRota(2)
	for i := range 10 {
		owner := r.all[r.active]
		owner.always = fault.TrackedProcess
		if r.run(time.Second) != 1 {
			t.Fatalf("failure %d moves nothing", i)
		}
		owner.always = ""
		r.run(3 * time.Second)
	}
}

func TestAFaultThatAStandbySeesIsNotRemembered(t *testing.T) {
	r := newRota(2)
	r.all[0].always = fault.VIPFence
	r.run(10 * time.Second)
	r.all[0].always = ""
	if r.run(time.Second); r.all[0].fitness.Failed != nil {
		t.Errorf("after the repair: %+v", r.all[0].fitness.Failed)
	}
}

func TestDropsVIP(t *testing.T) {
	a, b := vip.Address{Prefix: netip.MustParsePrefix("10.9.0.1/32")}, vip.Address{Prefix: netip.MustParsePrefix("10.9.0.2/32")}
	one, both := &ingress.Placement{Addresses: []vip.Address{a}}, &ingress.Placement{Addresses: []vip.Address{a, b}}
	if dropsVIP(one, both, 0) || !dropsVIP(both, one, 0) || dropsVIP(both, one, 1) || dropsVIP(nil, one, 0) {
		t.Error("only a removed VIP counts")
	}
}

// The program dies just after each takeover, and is back just after the VIPs have left, as if the role were the cause.
func TestALostProgramOrLinkAlwaysMovesTheVIPs(t *testing.T) {
	for _, code := range []fault.Code{fault.TrackedProcess, fault.TrackedInterface} {
		r := newRota(2)
		for i := range 6 {
			owner := r.all[r.active]
			owner.always = code
			for began := r.now; r.run(250*time.Millisecond) == 0; {
				if r.now.Sub(began) > 5*time.Second {
					t.Fatalf("%s: failure %d moves nothing", code, i)
				}
			}
			r.run(250 * time.Millisecond)
			owner.always = ""
		}
	}
}

// Failed keeps a failback away.
func TestACheckThatFailsInTwoTenuresIsNoChance(t *testing.T) {
	r := newRota(2)
	d := r.all[1]
	d.asOwner = fault.TrackedCheck
	for tenure, remembered := range []bool{false, true} {
		r.active = 1
		if r.run(2 * time.Hour); r.active != 0 || (d.fitness.Failed != nil) != remembered {
			t.Fatalf("after tenure %d: active %d, %+v", tenure, r.active, d.fitness.Failed)
		}
	}
	d.asOwner, r.active = "", 1
	if r.run(time.Minute); d.fitness.Failed != nil {
		t.Errorf("after a clean tenure: %+v", d.fitness.Failed)
	}
}

func TestACheckThatRecoversSlowlyDoesNotRotateTheVIPs(t *testing.T) {
	r := newRota(2)
	r.breakAll(fault.TrackedCheck)
	r.all[0].linger, r.all[1].linger = 5*time.Second, 5*time.Second
	if moves := r.run(55 * time.Second); moves > 2 {
		t.Errorf("%d moves", moves)
	}
}

func TestRepairedFaultsDoNotLengthenThePause(t *testing.T) {
	r := newRota(2)
	d := r.all[0]
	for range 5 {
		d.always = fault.VIPFence
		r.run(10 * time.Second)
		d.always, r.active = "", 0
		r.run(time.Hour)
	}
	d.asOwner = fault.VIPAddresses
	if r.run(2 * retryPause); d.fitness.Failed == nil || d.fitness.Failed.Count != 1 || d.fitness.Failed.Recent {
		t.Errorf("after the first failure that it cannot see: %+v", d.fitness.Failed)
	}
}
