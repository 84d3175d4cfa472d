package natsync

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
)

const (
	// recentTime is longer than the record of IPVS follows that of a translation.
	recentTime = 10 * time.Second
	// maxRecent is the number of places in a recent. A newer change takes the place of an older one, unless that outlasts it.
	maxRecent = 1 << 16
)

// recent remembers the newest change for each source port.
type recent []written

type written struct {
	request, reply key
	at             time.Duration
	timeout        uint32 // 0 = the change has left no copy
	state          uint8
	scales         conntrack.Scales
}

// find returns the place and the keys of t, and whether that place tells of t.
func (r *recent) find(t conntrack.Translation, now time.Duration) (w *written, request, reply key, known bool) {
	if *r == nil {
		*r = make(recent, maxRecent)
	}
	request, reply = tuples(t)
	w = &(*r)[reply%maxRecent]
	return w, request, reply, w.request == request && w.reply == reply && now-w.at < recentTime
}

// outlasts reports whether w is an open copy, which may have to be restored, and c only an end at another port.
func (w *written) outlasts(c *conntrack.Change, reply key, now time.Duration) bool {
	open := w.timeout > 0 && now-w.at < recentTime && !conntrack.Translation{State: w.state}.Closed()
	return open && w.reply != reply && (c.Closed() || c.Action == conntrack.Remove)
}

// hint returns what the kernel has, unless packets have made entries. The change must follow.
func (r *recent) hint(c *conntrack.Change, now time.Duration) conntrack.Hint {
	w, _, reply, known := r.find(c.Translation, now)
	if known && w.timeout > 0 {
		return conntrack.Present
	}
	if w.reply == reply { // c may displace that copy
		*w = written{}
	}
	return conntrack.Absent
}

func (r *recent) note(c *conntrack.Change, now time.Duration) {
	w, request, reply, _ := r.find(c.Translation, now)
	if w.outlasts(c, reply, now) {
		return
	}
	if *w = (written{request, reply, now, c.Timeout, c.CopyState(), c.Scales}); !c.Written {
		w.timeout = 0
	}
}

// update returns a deleted copy as it was last written, if that is known. Its event may be older than the owner's last
// record, has no scales, and before Linux 5.11 neither state nor timeout.
func (r *recent) update(t conntrack.Translation, now time.Duration) conntrack.Translation {
	if w, _, _, known := r.find(t, now); known {
		t.State, t.Scales, t.Timeout = w.state, w.scales, w.timeout-min(w.timeout, uint32((now-w.at)/time.Second))
	}
	return t
}
