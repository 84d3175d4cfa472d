package pair

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

var lenderRules = []rule{lenderRefuses, lenderDefers, deferBriefly}

// servesWithin reports whether the fence of h is open at some moment within d.
func (w *world) servesWithin(h *host, d time.Duration) bool {
	for end := w.now + d; h.fence <= w.now && w.now < end; {
		w.run(w.longest / 6)
	}
	return h.fence > w.now
}

// bootBoth cuts the power of both hosts, and starts them within half a lease of each other.
func (w *world) bootBoth() {
	w.heal()
	for _, h := range w.hosts {
		w.kill(h, 5*w.longest+w.stretch+w.upTo(min(h.lease, h.peer.lease)/2))
		h.fence, h.class, h.leads, h.older = 0, 0, false, false
	}
	w.run(5*w.longest + w.stretch)
}

// endlessLoan requires of a pair whose loan never ends that the newer table serves first, and that failovers work.
func (w *world) endlessLoan(lender *host) error {
	l, peer := w.longest, lender.peer
	lags, limit := lender.loan.Index < peer.loan.Index, 10*l+w.stretch+3*askGap
	w.bootBoth()
	if lags && w.servesWithin(lender, limit) {
		return errors.New("an old table serves first")
	}
	w.bootBoth()
	peer.class = NotReady
	wait := time.Duration(0)
	if lags {
		wait = lenderWait + 2*l
	}
	if !w.servesWithin(lender, wait+limit) {
		return errors.New("a lender waits without end")
	}
	lender.pause, lender.stopAt = 2*l, readClock
	w.run(4 * l)
	if !w.servesWithin(lender, limit) {
		return errors.New("a lender waits again after a stall")
	}
	lender.class, peer.class, peer.leads = 2, 0, true
	if !w.servesWithin(peer, limit) {
		return errors.New("a lender keeps the VIPs from a fitter peer")
	}
	w.run(limit) // until the majority's lease is being renewed
	lender.class, peer.class = 0, oneOf[uint8](w, 2, NotReady)
	if !w.servesWithin(lender, limit) {
		return errors.New("a leader keeps the VIPs from a fitter lender")
	}
	return w.err
}

func TestSimulationNeedsTheRulesOfALender(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for r, finding := range map[rule]string{
		lenderRefuses: "a leader keeps the VIPs", lenderDefers: "an old table serves first", deferBriefly: "a lender waits without end",
	} {
		finds := func(seed uint64) bool {
			return strings.HasPrefix(cmp.Or(play(seed, fault{without: r}, nil), errors.New("")).Error(), finding)
		}
		if !slices.ContainsFunc([]uint64{3, 6, 9, 12}, finds) {
			t.Errorf("without rule %d, no schedule fails with %q", r, finding)
		}
	}
}
