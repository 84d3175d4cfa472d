package recent

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// counterLag is the longest time until the kernel's totals include a packet.
const counterLag = 2 * time.Second

// A span is a time within which a service had its last packet.
type span struct{ from, to time.Time }

// A likelihood says whether a service had a packet in the last impact.ClientMemory.
type likelihood int

const (
	no likelihood = iota
	perhaps
	yes
)

// counters are what the scans have shown of the services, by their keys in the kernel. They are never modified.
type counters struct {
	scanned time.Time
	traffic ipvs.Traffic
	// moved has only the services whose span is recent, so it is empty on an idle director.
	moved map[ipvs.ServiceKey]span
}

// after returns the counters after another scan.
func (c *counters) after(traffic ipvs.Traffic, at time.Time) *counters {
	next := &counters{scanned: at, traffic: traffic, moved: map[ipvs.ServiceKey]span{}}
	for key, now := range traffic {
		if now.InPackets == 0 {
			continue
		}
		if last := c.lastPacket(key, now.InPackets, now.Rates, at); at.Sub(last.to) <= impact.ClientMemory {
			next.moved[key] = last
		}
	}
	return next
}

// lastPacket returns the span of a service that has these counters now. It is zero if no packet is known.
func (c *counters) lastPacket(key ipvs.ServiceKey, packets uint64, rates ipvs.Rates, now time.Time) span {
	switch {
	case packets == 0: // the operator may have zeroed them
	case c.scanned.IsZero():
		// The totals date from before this agent's start, but the rates fade within seconds or minutes.
		if rates.InBytes > 0 {
			return span{to: now}
		}
	case packets != c.traffic[key].InPackets:
		return span{c.scanned.Add(-counterLag), now}
	}
	return c.moved[key]
}

// used judges a service that has these counters now.
func (c *counters) used(key ipvs.ServiceKey, stats ipvs.Stats, now time.Time) likelihood {
	switch last := c.lastPacket(key, stats.InPackets, stats.Rates, now); {
	case now.Sub(last.from) <= impact.ClientMemory:
		return yes
	case now.Sub(last.to) <= impact.ClientMemory:
		return perhaps
	}
	return no
}
