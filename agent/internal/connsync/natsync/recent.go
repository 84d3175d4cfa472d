package natsync

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/conntrack"
)

const (
	// recentTime is longer than the record of IPVS follows that of a translation.
	recentTime = 10 * time.Second
	// maxRecent is the number of places in a recent. A newer change takes the place of an older one.
	maxRecent = 1 << 16
)

// recent remembers the newest change for each source port.
type recent []written

type written struct {
	key     key
	at      time.Duration
	timeout uint32 // 0 = the change has left no copy
	state   uint8
	scales  conntrack.Scales
}

// find returns the place and the key of t, and whether that place tells of t.
func (r *recent) find(t conntrack.Translation, now time.Duration) (w *written, one key, known bool) {
	if *r == nil {
		*r = make(recent, maxRecent)
	}
	request, reply := tuples(t)
	w, one = &(*r)[reply%maxRecent], request^reply
	return w, one, w.key == one && now-w.at < recentTime
}

// hint returns what the kernel has, unless packets have made entries. A change of t must follow.
func (r *recent) hint(t conntrack.Translation, now time.Duration) conntrack.Hint {
	w, _, known := r.find(t, now)
	if known && w.timeout > 0 {
		return conntrack.Present
	}
	*w = written{} // t may displace that copy
	return conntrack.Absent
}

func (r *recent) note(c *conntrack.Change, now time.Duration) {
	w, one, _ := r.find(c.Translation, now)
	if *w = (written{one, now, c.Timeout, c.CopyState(), c.Scales}); !c.Written {
		w.timeout = 0
	}
}

// update returns a deleted copy as it was last written, if that is known. Its event may be older than the owner's last
// record, has no scales, and before Linux 5.11 neither state nor timeout.
func (r *recent) update(t conntrack.Translation, now time.Duration) conntrack.Translation {
	if w, _, known := r.find(t, now); known {
		t.State, t.Scales, t.Timeout = w.state, w.scales, w.timeout-min(w.timeout, uint32((now-w.at)/time.Second))
	}
	return t
}
