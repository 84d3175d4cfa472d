package health

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health/pinged"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// refusalGap is the time after an ICMP error within which a host may send no other one. Linux sends
	// each peer one a second (icmp_ratelimit).
	refusalGap = 1100 * time.Millisecond
	// refusalTrip is how long a probe keeps its turn while it waits for an ICMP error.
	refusalTrip = 50 * time.Millisecond
	// refusalMemory is how long probes take turns after an ICMP error.
	refusalMemory = time.Minute
	// forgetHost is longer than any interval.
	forgetHost = 2 * time.Hour
)

// refusals spaces the UDP probes to hosts that send ICMP errors. Otherwise one closed port would use up
// the host's errors, and the others would pass checks for which silence is a success.
type refusals struct {
	mu    sync.Mutex
	hosts map[netip.Addr]*refuser // those with such a check
	swept time.Time
}

// refuser is the state of one host.
type refuser struct {
	turn chan struct{} // full while a probe has the turn
	used time.Time     // guarded by refusals.mu

	mu     sync.Mutex
	last   time.Time        // of the newest ICMP error
	closed map[uint16]error // ports whose newest probe got one
}

// of returns the state of a host, or nil if the probe need not take turns.
func (r *refusals) of(d *definition, host netip.Addr) *refuser {
	if d.check.UDP == nil && (d.check.DNS == nil || d.check.DNS.Over == "tcp") || host.IsLoopback() {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if now.Sub(r.swept) > forgetHost {
		r.swept = now
		maps.DeleteFunc(r.hosts, func(_ netip.Addr, h *refuser) bool { return now.Sub(h.used) > forgetHost })
	}
	if d.passesSilence() {
		if r.hosts == nil {
			r.hosts = map[netip.Addr]*refuser{}
		}
		if r.hosts[host] == nil {
			r.hosts[host] = &refuser{turn: make(chan struct{}, 1), closed: map[uint16]error{}}
		}
		r.hosts[host].used = now
	}
	return r.hosts[host]
}

func (d *definition) passesSilence() bool { return pinged.Needs(d.check) }

// rations reports whether a probe must wait for its turn: it depends on an ICMP error, or is likely to use one up.
func (h *refuser) rations(d *definition, port uint16) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.last) < refusalMemory && (d.passesSilence() || h.closed[port] != nil)
}

// await returns when the host can send an ICMP error again, or ctx is done.
func (h *refuser) await(ctx context.Context) {
	select {
	case h.turn <- struct{}{}:
	case <-ctx.Done():
		return
	}
	notify.Sleep(ctx, refusalGap-h.quiet())
	time.AfterFunc(refusalTrip, func() { <-h.turn })
}

// quiet returns the time since the newest ICMP error.
func (h *refuser) quiet() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.last)
}

// doubt returns what silence means for a probe that is sent now: the port's last error if the host
// may be unable to repeat it, or else nil.
func (h *refuser) doubt(port uint16) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.last) >= refusalGap {
		return nil
	}
	return h.closed[port]
}

// record notes the outcome of a probe.
func (h *refuser) record(port uint16, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	errno, _ := errors.AsType[syscall.Errno](err)
	switch {
	case err == nil:
		delete(h.closed, port)
	case errno == syscall.ECONNREFUSED, errno == syscall.EHOSTUNREACH, errno == syscall.EACCES:
		h.last, h.closed[port] = time.Now(), errors.New(errno.Error()) // no Errno: repeating it is no new ICMP error
	}
}
