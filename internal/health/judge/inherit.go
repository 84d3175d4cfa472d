package judge

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// inheritWithin is how long a change of the table may take after Inherit, and the first verdict after that change.
const inheritWithin = 30 * time.Second

// An inheritance is what kernels were using in a service that the table lacks.
type inheritance struct {
	servers []netip.AddrPort // sorted
	until   time.Time
}

// A takeover is the state of a service that comes from another program, until its checks have worked on this director.
type takeover struct {
	began  time.Time       // zero = before the agent started
	passed map[string]bool // the checks that one of its destinations has passed
}

// Inherit announces that the table is about to take over a service from another program, which has these servers in use.
// The package comment says how long they stay so. Inherit has no effect if the table has the service already, or does not
// get it within 30 s.
func (j *Judge) Inherit(k ipvs.ServiceKey, servers []netip.AddrPort, now time.Time) {
	if j.inherited == nil {
		j.inherited = map[ipvs.ServiceKey]inheritance{}
	}
	if len(j.inherited) >= ipvs.MaxServices {
		maps.DeleteFunc(j.inherited, func(_ ipvs.ServiceKey, old inheritance) bool { return now.After(old.until) })
	}

	if j.services[k] == nil && len(j.inherited) < ipvs.MaxServices {
		j.inherited[k] = inheritance{slices.SortedFunc(slices.Values(servers), netip.AddrPort.Compare), now.Add(inheritWithin)}
	}
}

// Takeovers returns the sorted keys of the services whose takeover has not ended on this director.
func (j *Judge) Takeovers() (keys []ipvs.ServiceKey) {
	for s := range j.takeovers {
		keys = append(keys, s.key)
	}
	slices.SortFunc(keys, ipvs.ServiceKey.Compare)
	return keys
}

// Resume continues the Takeovers of an earlier agent. Call it after the first SetTable. Adopt brings the servers in use.
func (j *Judge) Resume(keys []ipvs.ServiceKey) {
	for _, k := range keys {
		if s := j.services[k]; s != nil {
			j.takeovers[s] = takeover{passed: map[string]bool{}}
		}
	}
}

// handDown gives the destinations of the new service s what Inherit has announced.
func (j *Judge) handDown(s *service, now time.Time) {
	announced := j.inherited[s.key]
	delete(j.inherited, s.key)
	if now.After(announced.until) {
		return
	}

	j.takeovers[s] = takeover{began: now, passed: map[string]bool{}}
	for i, d := range s.source.Destinations {
		var share int8
		if _, used := slices.BinarySearchFunc(announced.servers, d.Addr, netip.AddrPort.Compare); used {
			share = 100
		}

		for n := range s.servers[i].slots {
			s.servers[i].slots[n].kept = share
		}
	}
}

// adoptable returns the verdict with which a new active director begins for s, given the one in the log. The VIPs often
// move with a takeover, and the log calls all servers healthy until the first verdict has reached it.
func (j *Judge) adoptable(s *service, logged ipvs.Verdict, now time.Time) ipvs.Verdict {
	if logged.Healthy() && now.Before(j.takeovers[s].began.Add(inheritWithin)) {
		return s.verdict
	}
	return logged
}

// followTakeover decides whose failures count in a service that is being taken over, and ends the takeover.
func (j *Judge) followTakeover(s *service) {
	t, lasts := j.takeovers[s]
	if !lasts {
		return
	}

	var working int64 // the weight of the destinations that pass all their checks
	for i, one := range s.servers {
		passes := len(one.slots) > 0
		for _, c := range one.slots {
			if a := c.current(); a != nil && a.passing {
				t.passed[c.target.id.Check] = true
			} else {
				passes = false
			}
		}

		if d := s.source.Destinations[i]; passes && !d.Backup && !j.drains.Cover(s.key, d.Addr) {
			working += int64(d.Weight)
		}
	}

	ended := s.source == nil || !s.source.Checked() || s.source.Health.IsUp(true, working)
	if ended {
		delete(j.takeovers, s)
	}

	for _, one := range s.servers {
		for n, c := range one.slots {
			one.slots[n].trust = distrusted
			if ended || t.passed[c.target.id.Check] {
				one.slots[n].trust = trusted
			}
		}
	}
}
