package departure

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// sameProbe is how far apart two servers that return together can pass their checks. Each is probed at another time.
const sameProbe = 5 * time.Second

// A Watch measures since when servers get connections. The replicated state lacks the times of undrains and verdicts.
// The zero value is ready, and takes the servers of the first state for old ones. It is safe for concurrent use.
type Watch struct {
	mu       sync.Mutex
	seen     *fsm.State
	services map[ipvs.ServiceKey]arrivals // only those with a recent arrival
	pruned   time.Time
}

// arrivals are the recent beginnings in one service. A zero time is long ago.
type arrivals struct {
	created time.Time // of the service, and so of its first servers
	newest  time.Time
	servers map[netip.AddrPort]arrival
}

type arrival struct {
	enabled   time.Time // the operator has added or undrained the server, or has made it a regular one with a weight
	recovered time.Time // its checks have given it connections again
}

// Look notes what has changed since the last state. It takes time proportional to that change.
func (w *Watch) Look(s fsm.State, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.look(s, now)
}

func (w *Watch) look(s fsm.State, now time.Time) {
	if w.seen == nil {
		w.seen, w.services = &s, map[ipvs.ServiceKey]arrivals{}
	}
	if s.Index() <= w.seen.Index() { // another goroutine was faster
		return
	}
	before := w.seen.Effective()
	formerKeys := map[ipvs.ServiceKey]ipvs.ServiceKey{}
	for former, heir := range s.Table().EditedLists(w.seen.Table()) {
		formerKeys[heir] = former
	}
	w.seen = &s

	for _, service := range ipvs.Unshared(before.Table(), s.Effective().Table()) {
		if service == nil || service.Key.IsInternal() {
			continue
		}
		former, edited := formerKeys[service.Key]
		if !edited {
			former = service.Key
		}
		w.services[service.Key] = w.services[former].following(before, former, service, now)
	}

	if now.Sub(w.pruned) > established {
		w.pruned = now
		maps.DeleteFunc(w.services, func(_ ipvs.ServiceKey, a arrivals) bool { return now.Sub(a.newest) > established })
	}
}

// following returns a after the kernels have got s, which had the key k in before.
func (a arrivals) following(before ipvs.Effective, k ipvs.ServiceKey, s *ipvs.Service, now time.Time) arrivals {
	written, inKernels := before.Merged().Service(k), before.Table().Service(k)
	if written == nil {
		return arrivals{created: now, newest: now}
	}

	// A server that is out keeps its times until they are old, because it may return by its checks.
	maps.DeleteFunc(a.servers, func(_ netip.AddrPort, one arrival) bool { return one.isOld(now) })
	for _, d := range s.Destinations {
		if d.Weight == 0 || d.Backup || isRegular(inKernels, d.Addr) {
			continue
		}

		one := a.servers[d.Addr]
		if isRegular(written, d.Addr) && !before.Drains().Cover(k, d.Addr) {
			one.recovered = now
		} else {
			one = arrival{enabled: now}
		}
		if a.servers == nil {
			a.servers = map[netip.AddrPort]arrival{}
		}
		a.servers[d.Addr], a.newest = one, now
	}
	return a
}

func (a arrival) isOld(now time.Time) bool {
	return now.Sub(a.enabled) >= established && now.Sub(a.recovered) >= established
}

// asOld reports whether other has served for long enough, or for as long as the deleted server.
func (a arrivals) asOld(other, deleted netip.AddrPort, now time.Time) bool {
	stayer, leaver := a.servers[other], a.servers[deleted]
	isLater := func(t, than time.Time) bool { return now.Sub(t) < established && t.After(than) }

	// A server that has only restarted is as old as before. It may have restarted as a replica.
	began := latest(a.created, leaver.enabled)
	return !isLater(stayer.enabled, began) && !isLater(stayer.recovered, latest(began, leaver.recovered).Add(sameProbe))
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
