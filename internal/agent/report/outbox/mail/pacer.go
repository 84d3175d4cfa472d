package mail

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

const (
	quietTime  = 5 * time.Second  // without a new event ends a burst
	gatherTime = 15 * time.Second // ends it at the latest
	minPause   = time.Minute      // between two mails
	maxPause   = 16 * time.Minute
)

// A pacer decides when a mail is due. It uses its own clock, because the times of events may jump.
type pacer struct {
	newest      string    // id of the newest waiting event
	first, last time.Time // when the oldest and the newest waiting event were seen
	mailed      time.Time // the last mail
	pause       time.Duration
}

// Due implements outbox.Carrier.
func (p *pacer) Due(waiting []api.Event) time.Time {
	if id := waiting[len(waiting)-1].ID; id != p.newest {
		p.newest, p.last = id, time.Now()
	}
	if p.first.IsZero() {
		p.first = time.Now()
	}
	pause := p.pause
	if slices.ContainsFunc(waiting, isRoleChange) { // a flapping server must not hold back a failover's mail
		pause = min(pause, minPause)
	}
	burst := p.first.Add(min(p.last.Sub(p.first)+quietTime, gatherTime))
	if rested := p.mailed.Add(pause); rested.After(burst) {
		return rested
	}
	return burst
}

// sent doubles the pause if the events of this mail began during the last one.
func (p *pacer) sent() {
	if p.first.Before(p.mailed.Add(p.pause)) {
		p.pause = min(2*p.pause, maxPause)
	} else {
		p.pause = minPause
	}
	p.mailed, p.first = time.Now(), time.Time{}
}
