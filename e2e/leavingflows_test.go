package e2e_test

import (
	"errors"
	"slices"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// leavingFlows are flows to both servers of the option sourceNAT.
type leavingFlows struct {
	*lab
	leaving, staying []session // pinned to the leaver, and to the other server
	movable          []session // UDP, and not pinned
}

func (l *lab) openLeavingFlows() leavingFlows {
	l.t.Helper()
	f := leavingFlows{lab: l}
	for _, flow := range l.openFlows(16 * len(l.ports)) {
		if flow.Far().Server == l.natServers[0] {
			f.leaving = append(f.leaving, flow)
		} else {
			f.staying = append(f.staying, flow)
		}
	}
	if len(f.leaving) != len(f.staying) {
		l.fail("the leaver has %d flows, and the other server %d", len(f.leaving), len(f.staying))
	}
	f.movable = l.openMovable()
	return f
}

// openMovable opens two UDP flows to each target, so that rr gives one to the leaver.
func (l *lab) openMovable() (flows []session) {
	l.t.Helper()
	for _, to := range l.targets() {
		for range 2 {
			flow := &netlab.Conn{To: to, UDP: true}
			must(l.t, flow.Open(l.client))
			l.t.Cleanup(flow.Close)
			must(l.t, flow.Ping(deadAfter))
			flows = append(flows, flow)
		}
	}
	l.mustReachLeaver("at first", flows, len(l.targets()))
	return flows
}

// mustReachLeaver requires that all flows work, and that the leaver gets messages by that many targets.
func (l *lab) mustReachLeaver(when string, flows []session, want int) {
	l.t.Helper()
	l.checkMessages()
	l.programs.takeSources()
	if _, lost := netlab.Lost(flows, deadAfter); len(lost) > 0 {
		l.fail("%s: %d of %d flows are lost:\n%v", when, len(lost), len(flows), errors.Join(lost...))
	}
	l.checkMessages()
	got := slices.DeleteFunc(l.programs.takeSources(), func(s natSource) bool { return s.server != l.natServers[0] })
	if len(got) != want {
		l.fail("%s: the leaver has got messages by %d targets, want %d: %v", when, len(got), want, got)
	}
}

// spendOneDatagram sends the datagram that IPVS may drop when it finds that the server of a flow is gone.
func spendOneDatagram(flows []session) { netlab.Lost(flows, time.Second) }

func (f leavingFlows) all() []session { return slices.Concat(f.leaving, f.staying, f.movable) }

// mustBeSpared requires that each flow still has its server, and that the leaver gets no new one.
func (f leavingFlows) mustBeSpared(when string) {
	f.t.Helper()
	f.mustWork(when, f.all())
	young := f.openFlows(16 * len(f.ports))
	defer closeFlows(young)
	f.mustReachLeaver(when+", new flows", young, 0)
}

// mustHaveLeft requires that the leaver's UDP flows have moved, that its TCP sessions are reset, and that no other flow
// has suffered. It closes them all.
func (f leavingFlows) mustHaveLeft(when string) {
	f.t.Helper()
	defer closeFlows(f.all())
	spendOneDatagram(f.movable)
	f.mustReachLeaver(when, slices.Concat(f.movable, f.staying), 0)
	speaking := slices.DeleteFunc(slices.Clone(f.leaving), func(s session) bool { return s.UDP || s.ServerFirst })
	_, why := netlab.Lost(speaking, deadAfter)
	if err := errors.Join(why...); len(why) != len(speaking) || errors.Is(err, netlab.ErrNoAnswer) {
		f.fail("%s: want a reset for each of the leaver's %d sessions, got:\n%v", when, len(speaking), err)
	}
}
