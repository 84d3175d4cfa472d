package natsync

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
)

// A flood is more than floodSize handshakes that do not complete, beyond one in each floodPace. A planned move cannot hand
// over more half-open connections of IPVS either.
const (
	floodSize = 2000
	floodPace = 10 * time.Millisecond
)

// handshakes follows the TCP handshakes of this kernel through its events. It is safe for concurrent use.
type handshakes struct {
	halfOpen atomic.Int64 // each pass corrects it
	repaid   atomic.Int64 // when floodPace has made up for those that did not complete, since boot; only note writes it
}

// note takes an event, and reports whether the half-open entries have grown by watchEvery. A flood can take all ports or
// entries between two regular counts.
func (h *handshakes) note(e conntrack.Event, now time.Duration) (grown bool) {
	repaid := max(time.Duration(h.repaid.Load()), now)

	switch {
	case e.New && e.HalfOpen():
		h.repaid.Store(int64(min(repaid+floodPace, now+2*floodSize*floodPace)))
		return h.halfOpen.Add(1)%watchEvery == 0
	case e.Protocol != unix.IPPROTO_TCP, e.New:
	case e.Gone && !e.Assured:
		h.halfOpen.Add(-1)
	case !e.Gone && e.Established():
		h.repaid.Store(int64(repaid - floodPace))
		h.halfOpen.Add(-1)
	}
	return false
}

// flood reports whether the other directors get a connection only after its handshake, so that a flood stays on one host.
func (h *handshakes) flood(now time.Duration) bool {
	return time.Duration(h.repaid.Load())-now > floodSize*floodPace
}

// count returns about how many translations are half-open.
func (h *handshakes) count() int { return int(max(h.halfOpen.Load(), 0)) }
