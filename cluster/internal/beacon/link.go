package beacon

import (
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

const (
	// probeInterval is the time between beacons through a gateway while nothing depends on them.
	probeInterval = time.Second

	// The times between questions to a gateway that the caller has not asked for.
	calmQuestions     = 5 * time.Second        // it answers, and the peer's frames arrive
	doubtfulQuestions = time.Second            // one of them is silent
	repeatedQuestions = 200 * time.Millisecond // until maxMisses questions are unanswered
	maxMisses         = 3
)

// A link is a VIP interface with its gateway.
type link struct {
	device
	name string
	slot uint8
	out  socket // its own, so that a stuck queue holds up no other interface

	budget *arplimit.Budget

	since    time.Duration // when frames could first pass; never: not noticed yet
	peerMAC  mac
	frameErr error // of the last beacon
	router   router

	overheard []overheard // see lookout
}

// A router is what a gateway, or its stand-in, has answered.
type router struct {
	standIn   neighbour // zero: the gateway is asked
	mac       mac
	isPeer    bool // the last answer came from the peer, so the address is a VIP
	wanted    bool // the caller waits for an answer
	misses    int  // questions since the last answer
	firstMiss time.Duration
	asked     time.Duration
	probed    time.Duration
	searched  time.Duration // the last broadcast for the stand-in
	searching bool          // an answer may be to that broadcast
	err       error         // of the last frame to it
}

func newRouter() router { return router{asked: never, probed: never, searched: never} }

func (l *link) update(d device) {
	if d.index != l.index || d.problem != l.problem {
		l.since, l.frameErr = never, nil
	}
	otherGateway := d.gateway != l.gateway || d.noGateway != l.noGateway
	// A stand-in outlasts a loss of the carrier, which empties the kernel's table.
	lostStandIn := l.router.standIn.address.IsValid() && d.neighbours == nil && d.problem == ""
	if d.index != l.index || otherGateway || lostStandIn {
		l.router = newRouter()
	}
	l.device = d
}

func (l *link) usable() bool { return l.problem == "" && !l.skipped && l.out.err == nil }

func (l *link) hasGateway() bool { return l.asksGateway() && l.out.err == nil }

// asked returns whom this link asks: its gateway, a stand-in, or the zero value.
func (l *link) asked() neighbour {
	switch {
	case l.hasGateway():
		return neighbour{address: l.gateway, source: l.source}
	case l.usable():
		return l.router.standIn
	}
	return neighbour{}
}

// ask sends a question, unless the budget has no room for it. A stand-in is asked by unicast, because a switch with ARP
// suppression answers a broadcast itself, also for a host that it cannot reach.
func (l *link) ask(now time.Duration, class arplimit.Class) {
	r, whom := &l.router, l.asked()
	if !l.admits(whom, class) {
		return
	}

	if r.misses == 0 {
		r.firstMiss = now
	}
	r.asked, r.misses = now, min(r.misses+1, maxMisses)
	r.searching = r.searching && now-r.searched < repeatedQuestions
	l.sendQuestion(whom)
}

// admits counts a question in the budget, if there is room.
func (l *link) admits(whom neighbour, class arplimit.Class) bool {
	return whom.address.Is6() || l.budget.Take(l.index, class) == 0
}

// sendQuestion sends it to whom.mac, or to all if that is zero.
func (l *link) sendQuestion(whom neighbour) {
	f := frame{to: whom.mac}
	if whom.mac == (mac{}) {
		f.to, f.protocol, f.body = rawip.Question(whom.source, whom.address, l.mac[:])
	} else {
		f.protocol, f.body = rawip.DirectQuestion(whom.source, whom.address, l.mac[:])
	}
	l.router.err = l.out.send(l.index, f)
}

// keepAsking keeps the gateway's hardware address and its silence known.
func (l *link) keepAsking(now time.Duration, hearsFrames bool) {
	pause := doubtfulQuestions
	switch r := &l.router; {
	case r.misses == 0 && hearsFrames:
		pause = calmQuestions
	case r.misses > 0 && r.misses < maxMisses:
		pause = repeatedQuestions
	}
	if now-l.router.asked >= pause {
		l.ask(now, arplimit.Question)
	}
}

// answer records that who is at that address, and reports whether the caller has waited for that.
func (l *link) answer(who netip.Addr, at mac) (wanted bool) {
	r := &l.router
	if who.Is6() && at == (mac{}) { // the answer to a unicast question, which only a stand-in gets
		at = l.asked().mac
	}
	if who != l.asked().address || at == (mac{}) || at == rawip.Broadcast {
		return false
	}
	if r.isPeer = at == l.peerMAC; r.isPeer {
		r.mac = mac{}
		return false
	}
	if !l.hasGateway() && !r.hearStandIn(at) {
		return false
	}
	wanted = r.wanted
	r.mac, r.misses, r.wanted = at, 0, false
	return wanted
}

// silent reports whether the gateway has left several questions unanswered, for longer than within.
func (r *router) silent(now, within time.Duration) bool {
	return r.misses >= maxMisses && now-r.firstMiss > max(within, maxMisses*repeatedQuestions)
}
