package random

import (
	"net"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/lab"
)

const (
	darkInterval = 100 * time.Millisecond
	// blur is how late an agent may read a heartbeat, or look at its program, while the stopwatch notices no stall.
	blur = 2 * stallLength
)

// A moment is one at which the client got nothing from the main VIP.
type moment struct {
	at    time.Time
	watch time.Duration
}

// noteDark tries the main VIP. A slow machine also fails a client, so the kernels must confirm that nobody could answer.
func (r *run) noteDark() {
	answers := func(h *host) bool {
		return h.ns != "" && h.has("eth0", mainVIP) && (h.program != nil || !r.has("track"))
	}
	// An agent that is paused or cut off cannot tell when another one fell silent.
	if r.watch.stopped() || !r.connected() || r.some(func(h *host) bool { return h.paused }) || r.some(answers) {
		return
	}
	m := moment{time.Now(), r.watch.read()}
	if conn, err := lab.Dial(r.client, net.Dialer{Timeout: darkInterval}, mainVIP+":80"); err == nil {
		conn.Close()
	} else if !r.some(answers) {
		r.dark = append(r.dark, m)
	}
}

// checkTimeline fails if the timeline of the healed cluster has a director serve while the client got nothing.
func (r *run) checkTimeline() {
	dark := slices.DeleteFunc(r.dark, func(m moment) bool { return time.Since(m.at)-(r.watch.read()-m.watch) > stallLength })
	if len(dark) == 0 {
		return
	}
	var t api.Timeline
	r.await("a timeline with the events of all members", time.Second, func() bool {
		t = api.Timeline{}
		return r.where((*host).answers)[0].getJSON("/v1/timeline", &t) == nil && len(t.Silent) == 0
	})
	for _, m := range dark {
		for _, p := range t.Periods {
			if p.State == api.PeriodServing && m.at.Sub(p.Start) > blur && (p.End.IsZero() || p.End.Sub(m.at) > blur) {
				r.fail("the client got nothing at %s, but the timeline has %+v", m.at.Format(clock), p)
			}
		}
	}
	r.t.Logf("the timeline has all %d moments at which the client got nothing", len(dark))
}
