package anycast

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// renew is the time between two rounds. Each renews the served addresses, and repairs what other programs have changed.
const renew = time.Second

// Status says where the host has the addresses. Nobody writes to the memory that it refers to.
type Status struct {
	On     map[netip.Addr]string // the best interface that has each
	Faults []fault.Fault
}

// Serves reports whether any address is served.
func (s Status) Serves() bool {
	for _, on := range s.On {
		if on == Serve {
			return true
		}
	}
	return false
}

// A Keeper makes the interfaces match the newest wishes. Run is their only writer. The other methods are safe for
// concurrent use, and do not block.
type Keeper struct {
	network network
	allow   []netip.Prefix
	log     *slog.Logger
	wake    notify.Ping

	mu      sync.Mutex
	known   bool // Set has been called
	wishes  []Wish
	version uint64 // of wishes
	current bool   // status is from a round that had these wishes, and could read the host
	until   time.Duration
	status  Status
	changed notify.Change // of status or current
}

// New returns a Keeper for this host, which takes only addresses within allow.
func New(allow []netip.Prefix, log *slog.Logger) *Keeper {
	return &Keeper{network: &kernel{}, allow: allow, log: log, wake: notify.NewPing()}
}

// Set replaces the wishes, which the caller must not modify afterwards. Nothing is served after until, a time since boot.
// Before the first Set, the addresses of an earlier agent stay in reserve.
func (k *Keeper) Set(wishes []Wish, until time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.known || !slices.Equal(wishes, k.wishes) {
		k.version, k.current = k.version+1, false
		k.wake.Send()
	}
	k.known, k.wishes, k.until = true, wishes, until
}

// Status returns the result of the last round.
func (k *Keeper) Status() Status {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.status
}

// Lacks reports whether the host is known to have none of these addresses, and gets none before the next Set.
func (k *Keeper) Lacks(addrs []netip.Addr) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	wished := make(map[netip.Addr]bool, len(k.wishes))
	for _, w := range k.wishes {
		wished[w.Addr] = true
	}
	return k.current && !slices.ContainsFunc(addrs, func(a netip.Addr) bool { return wished[a] || k.status.On[a] != "" })
}

// Changed returns a channel that is closed when Status or Lacks changes. To miss no change, call it first.
func (k *Keeper) Changed() <-chan struct{} { return k.changed.Next() }

// Run works until ctx ends, and leaves the addresses in reserve. It returns nil.
func (k *Keeper) Run(ctx context.Context) error {
	k.withdraw() // a crashed agent's
	defer k.withdraw()
	for again := (<-chan time.Time)(nil); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-k.wake:
		case <-again:
		}
		if again = nil; k.round() {
			again = time.After(renew)
		}
	}
}

func (k *Keeper) withdraw() {
	if err := stopServing(k.network); err != nil {
		k.log.Warn("routers may prefer this host for a few more seconds", "error", err)
	}
}

// round makes the host match the wishes. It reports whether there is anything to look after.
func (k *Keeper) round() (busy bool) {
	k.mu.Lock()
	wishes, version, serves, before := k.wishes, k.version, boottime.Now() < k.until, k.status
	k.mu.Unlock()
	s := Status{On: before.On}
	h, err := k.network.read()
	if err != nil {
		s.Faults = []fault.Fault{{Code: fault.Anycast, Object: "groups", Message: err.Error(), Remedy: "see the agent's log; the agent tries again"}}
	} else {
		s = k.apply(h, makePlan(h, wishes, k.allow, serves))
	}
	fresh := fault.Date(s.Faults, before.Faults, time.Now())
	if len(fresh) > 0 {
		k.log.Warn("cannot announce an address of a group", "object", fresh[0].Object, "error", fresh[0].Message, "count", len(fresh))
	}
	differs := len(fresh) > 0 || len(s.Faults) != len(before.Faults) || !maps.Equal(s.On, before.On)
	k.mu.Lock()
	defer k.mu.Unlock()
	if current := err == nil && version == k.version; differs || current != k.current {
		k.status, k.current = s, current
		k.changed.Tell()
	}
	return len(wishes)+len(s.On)+len(s.Faults) > 0
}

// apply carries out p on h.
func (k *Keeper) apply(h hostState, p plan) Status {
	s := Status{On: map[netip.Addr]string{}, Faults: p.refused}
	failed := map[step]bool{}
	for _, next := range p.steps {
		change := k.network.remove
		if next.add {
			change = k.network.add
		}
		if err := change(next.place); err == nil {
			h.places[next.place] = next.add
		} else if !failed[next] {
			failed[next] = true
			s.Faults = append(s.Faults, faultOf(next.addr, err.Error(), "the agent needs CAP_NET_ADMIN and the module dummy, and for IPv6 the sysctl disable_ipv6 at 0"))
		}
	}
	for _, on := range []string{Hidden, Reserve, Serve} {
		for at, present := range h.places {
			if present && at.on == on {
				s.On[at.addr] = on
			}
		}
	}
	return s
}
