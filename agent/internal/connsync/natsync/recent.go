package natsync

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/conntrack"
)

const (
	// recentTime is longer than the record of IPVS follows that of a translation.
	recentTime = 10 * time.Second
	// maxRecent is the number of places in a recent. A newer change takes the place of an older one.
	maxRecent = 1 << 14
)

// recent remembers the newest changes of copies, because the event of a deletion does not suffice to restore one. It may
// be older than the owner's last record, it has no scales, and before Linux 5.11 neither state nor timeout.
type recent []written

type written struct {
	key     key
	at      time.Duration
	timeout uint32 // 0 = removed
	state   uint8
	scales  conntrack.Scales
}

func (r *recent) note(c *conntrack.Change, now time.Duration) {
	if *r == nil {
		*r = make(recent, maxRecent)
	}
	w := written{keyOf(c.Translation), now, c.Timeout, c.CopyState(), c.Scales}
	if c.Action == conntrack.Remove {
		w.timeout = 0
	}
	(*r)[w.key%maxRecent] = w
}

// update returns t as it was last written, if that is known.
func (r recent) update(t conntrack.Translation, now time.Duration) conntrack.Translation {
	if one := keyOf(t); r != nil {
		if w := r[one%maxRecent]; w.key == one && now-w.at < recentTime {
			t.State, t.Scales, t.Timeout = w.state, w.scales, w.timeout-min(w.timeout, uint32((now-w.at)/time.Second))
		}
	}
	return t
}
