// Package staleconns ends the connections that a VIP leaves behind when it goes to another director. No packet can tell
// their sockets that they are dead, so programs on this host would wait until TCP gives up.
//
// The loss of the lease is not enough, and neither is another leader: the VIPs may return without having been
// elsewhere, and the connections then continue. The proof is that another member answers for a VIP on the link, which
// an agent can also see while it is cut off from the cluster, or has stopped its node.
//
// Listening sockets, SCTP and other network namespaces are left alone. Nothing is aborted for a VIP that stays on lo, or that
// is deleted from the table. The kernel needs CONFIG_INET_DIAG_DESTROY, tcp_diag and udp_diag, and nf_conntrack_netlink if
// the host uses conntrack.
//
// The new owner has a part too: arrival.go ends the connections with source NAT that it cannot continue.
package staleconns

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// pause comes before each search for the new owner, and keeps the first out of the way of the failover.
	pause = 500 * time.Millisecond
	// givenUp is the time without VIPs after which no proof is needed: this host's link may be down.
	givenUp = 15 * time.Second
	// retryPause follows a failed sweep.
	retryPause = time.Minute
	// lastLook limits how long a stopping agent searches.
	lastLook = time.Second
)

// Config holds what a Sweeper needs.
type Config struct {
	Path    ingress.Path
	Role    role.Reader
	Members func() []cluster.Member
	Table   func() ipvs.Table
	Logger  *slog.Logger
}

// A Sweeper decides when the connections of the VIPs end.
type Sweeper struct {
	cfg   Config
	host  system
	fault atomic.Pointer[fault.Fault]

	served []netip.Addr // the VIPs for which this host is a real server
	asked  int          // counts the searches, which take the VIPs in turn
}

// system is the kernel's side of a Sweeper.
type system interface {
	// clean reports whether there is certainly nothing to end.
	clean(vips addresses) bool
	// sweep ends connections for as long as away returns true.
	sweep(vips addresses, t ipvs.Table, away func() bool) (sockets, flows int, err error)
}

type addresses map[netip.Addr]bool

// New returns a Sweeper for this host.
func New(c Config) *Sweeper { return &Sweeper{cfg: c, host: linux{}} }

// Fault returns why connections could not be ended, or nil.
func (s *Sweeper) Fault() *fault.Fault { return s.fault.Load() }

// Run sweeps once after each loss of a slot, and at the start, because the previous run may have crashed. ctx ends
// when the path gives up the VIPs.
func (s *Sweeper) Run(ctx context.Context) error {
	var (
		swept slot.Set
		slots *slot.Map
		lost  [slot.Count]time.Time // zero = there is nothing to sweep
		due   <-chan time.Time
	)
	for {
		changed, decided, status, r := s.cfg.Path.Changed(), s.cfg.Role.Changed(), s.cfg.Path.Status(), s.cfg.Role.Get()
		if r.Slots != slots { // an address may have left with another slot
			swept, slots = 0, r.Slots
		}
		if ctx.Err() != nil { // status may no longer list the real server's VIPs
			s.finish(ctx, slots.InUse()&^swept)
			return nil
		}
		s.served = status.Served
		gone := away(status, slots.InUse())
		swept &= gone
		pending := gone &^ swept
		for id := range slot.ID(slot.Count) {
			if !pending.Has(id) || r.VIPs == nil {
				lost[id] = time.Time{}
			} else if lost[id].IsZero() {
				if lost[id] = time.Now(); due == nil || s.Fault() != nil {
					due = time.After(pause)
				}
			}
		}
		if pending == 0 {
			due = nil
			s.fault.Store(nil)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-decided:
		case <-due:
			lostFor := func(d time.Duration) (set slot.Set) {
				for id := range pending.All() {
					set = set.With(id, time.Since(lost[id]) >= d)
				}
				return set
			}
			swept |= s.try(ctx, lostFor(pause), lostFor(givenUp))
			if due = time.After(pause); s.Fault() != nil {
				due = time.After(retryPause)
			}
		}
	}
}

// finish sweeps after the handover of a stopping agent.
func (s *Sweeper) finish(ctx context.Context, pending slot.Set) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastLook)
	defer cancel()
	for pending != 0 && ctx.Err() == nil && len(s.otherMACs()) > 0 && s.Fault() == nil {
		if pending &^= s.try(ctx, pending, 0); pending != 0 {
			time.Sleep(lastLook / 10)
		}
	}
}

// away returns those of the slots that are not on this host.
func away(s vip.Status, slots slot.Set) slot.Set {
	for id := range slots.All() {
		one := s.Slot(id)
		slots = slots.With(id, !one.MayServe() && one.HeldCount == 0)
	}
	return slots
}

// try sweeps those of the slots that have moved or are given up. It returns those for which nothing is left to do.
func (s *Sweeper) try(ctx context.Context, slots, givenUp slot.Set) (done slot.Set) {
	placed := map[slot.ID][]vip.Address{}
	if p := s.cfg.Role.Get().VIPs; p != nil {
		for _, a := range p.Addresses {
			placed[a.Slot] = append(placed[a.Slot], a)
		}
	}
	vipsOf := func(slots slot.Set) addresses {
		vips := addresses{}
		for id := range slots.All() {
			for _, a := range placed[id] {
				vips[a.Prefix.Addr()] = true
			}
		}
		for _, a := range s.served {
			delete(vips, a)
		}
		return vips
	}
	if vips := vipsOf(slots); len(vips) == 0 || s.host.clean(vips) {
		s.fault.Store(nil)
		return slots
	}
	var proven slot.Set
	for id := range slots.All() {
		if len(vipsOf(slot.Of(id))) == 0 {
			done |= slot.Of(id)
		} else if givenUp.Has(id) || s.moved(ctx, placed[id]) {
			proven |= slot.Of(id)
		}
	}
	s.asked++
	if proven = away(s.cfg.Path.Status(), proven); proven == 0 {
		return done
	}
	stillAway := func() bool { return away(s.cfg.Path.Status(), proven) == proven }
	sockets, flows, err := s.host.sweep(vipsOf(proven), s.cfg.Table(), stillAway)
	if sockets+flows > 0 {
		s.cfg.Logger.Info("ended the connections of VIPs that have left this host", "sockets", sockets, "conntrack", flows)
	}
	if err == nil {
		s.fault.Store(nil)
	} else if s.Fault() == nil {
		const what = "cannot end the connections of VIPs that have left this host"
		s.cfg.Logger.Warn(what, "error", err)
		s.fault.Store(&fault.Fault{Code: fault.Stranded, Message: what + ": " + err.Error(), Since: time.Now()})
	}
	if err != nil || !stillAway() { // a slot that returns ends the sweep of all
		return done
	}
	return done | proven
}

// moved reports whether another member answers for a VIP of a slot. One lease covers them all. A router with proxy ARP may
// answer too, which proves nothing.
func (s *Sweeper) moved(ctx context.Context, placed []vip.Address) bool {
	rival, err := s.cfg.Path.Rival(ctx, placed[s.asked%len(placed)])
	if err != nil {
		s.cfg.Logger.Debug("cannot look for the new owner of the VIPs", "error", err)
	}
	return rival != nil && slices.Contains(s.otherMACs(), rival.MAC)
}

func (s *Sweeper) otherMACs() (list []string) {
	for _, m := range s.cfg.Members() {
		if !m.Local {
			list = append(list, strings.Fields(m.MACs)...)
		}
	}
	return list
}
