package servers

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// lastEnd returns when the last connections of the servers in these services end, by any drain or delete_delay, and whether they
// have. The time is zero if some never do.
func lastEnd(e ipvs.Effective, services []ipvs.ServiceKey, servers machine.Servers) (last time.Time, ended bool) {
	ended = len(services) > 0
	for _, k := range services {
		s := e.Merged().Service(k)
		if s == nil {
			continue
		}
		for _, d := range s.Destinations {
			if !servers.Has(d.Addr) {
				continue
			}
			drain, _ := e.Drains().Covering(k, d.Addr)
			if !drain.Deadline.Set {
				return time.Time{}, false
			}
			ended = ended && drain.Ended
			if drain.End().After(last) {
				last = drain.End()
			}
		}
	}
	return last, ended
}

// changes reports whether the request d, which has led to r, has drained a server or brought its deadline forward.
func changes(d ipvs.Drain, before ipvs.Effective, r api.DrainResult) bool {
	if r.Deleted {
		last, _ := lastEnd(before, r.Services, r.Servers)
		return d.Deadline.Set && d.End().Before(last)
	}
	former, drained := before.Drains().Find(d.Target())
	next := d.Replacing(former)
	return !drained || next.Name != former.Name || next.Deadline != former.Deadline || next.Ended != former.Ended
}
