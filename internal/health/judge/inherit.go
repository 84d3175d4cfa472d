package judge

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// inheritWithin is how long a change of the table may take after Inherit.
const inheritWithin = 30 * time.Second

// An inheritance is what kernels were using in a service that the table lacks.
type inheritance struct {
	servers []netip.AddrPort // sorted
	until   time.Time
}

// Inherit announces that the table is about to take over a service from another program, and that these servers have a
// weight in it. They keep it until their first result, for at most one interval and timeout, even in a strict service.
// Inherit has no effect if the table has the service already, or does not get it within 30 s.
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

// handDown gives the destinations of the new service s what Inherit has announced.
func (j *Judge) handDown(s *service, now time.Time) {
	announced := j.inherited[s.key]
	delete(j.inherited, s.key)
	if now.After(announced.until) {
		return
	}

	for i, d := range s.source.Destinations {
		if _, used := slices.BinarySearchFunc(announced.servers, d.Addr, netip.AddrPort.Compare); !used {
			continue
		}

		var longest time.Duration
		for _, c := range s.servers[i].slots {
			check := c.target.check.definition.WithDefaults()
			longest = max(longest, time.Duration(check.Interval+check.Timeout))
		}
		s.servers[i].inherited = now.Add(longest)
	}
}
