package vip

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// The valid lifetime of a VIP on the host cleans up after a crash; the fence stops packets on time. The kernel counts
// whole seconds.
const (
	// addressLifetime is the lifetime unless the lease needs a longer one.
	addressLifetime = 5 * time.Second
	// lifetimeMargin is how long the addresses outlive the lease at least. It covers a late renewal, and ticks that run
	// fast by one part in timing.Slew.
	lifetimeMargin = 1500 * time.Millisecond
	// maxAddressLifetime is that for the longest lease. An address with a longer one is not the Keeper's.
	maxAddressLifetime = timing.MaxLease + 2*lifetimeMargin
	// leftoverTime is how long the addresses and permits of a process can outlast it.
	leftoverTime = maxAddressLifetime + lifetimeMargin
	// earlyRenewalPause is the least time between two early renewals, for each VIP. It limits their cost, and lets 20 VIPs
	// be renewed at each periodic scan.
	earlyRenewalPause = 45 * time.Millisecond
)

// leftovers finds the VIPs of the previous process that the ownership record lacks. They look foreign until they
// expire, and may indeed be another program's, so they are never removed.
type leftovers struct {
	suspects fence.Slots   // the addresses that may be such VIPs
	end      time.Duration // a suspect that is still there then is another program's
}

// in returns the leftovers that the host of p has.
func (l leftovers) in(p plan, now time.Duration) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(p.expiring), func(a netip.Addr) bool {
		_, suspected := l.suspects[a]
		return !suspected || now >= l.end
	})
}

// lifetime returns the lifetime for addresses that are added or renewed at now. It is the same for all slots, so that one
// renewal serves them all.
func (r *request) lifetime(now time.Duration) time.Duration {
	needed := r.end() - now + 2*lifetimeMargin
	return min(max((needed+time.Second-1).Truncate(time.Second), addressLifetime), maxAddressLifetime)
}

// renewalDue reports whether the addresses could expire too soon after the end of r.
func (s *ownerState) renewalDue(r *request, now time.Duration) bool {
	return len(s.held) > 0 && min(r.end(), now+timing.MaxLease)+lifetimeMargin >= s.expires
}

// renewsEarly reports whether an owner renews its addresses after a scan, although that is not due. A renewal waits for
// the RTNL lock, and an address that expires meanwhile loses packets, so it pays to have most of the lifetime left.
// Without a reliable fence, that time would also be one with two owners after a crash.
func (k *Keeper) renewsEarly() bool {
	pause := max(maxScanInterval/2, time.Duration(len(k.held))*earlyRenewalPause)
	aged := len(k.held) > 0 && k.expires-k.now() <= addressLifetime-pause

	return aged && k.owned != 0 && k.guard.dependable() && !k.scanRequested()
}

// renewAddresses renews the lifetimes of the VIPs and of their subnet routes if that is due. A failure is tried again
// only after a scan, which limits the attempts.
func (k *Keeper) renewAddresses(scanned bool) {
	r := k.newestRequest()
	due := k.renewalDue(&r, k.now()) || scanned && k.renewsEarly()
	if !due || !scanned && k.failures[fault.VIPAddresses] != nil {
		return
	}

	wanted := slices.DeleteFunc(slices.Concat(k.plan.held, k.plan.add), func(a Address) bool { return k.held[a.Addr()] != a })
	k.expires = host.Forever // each batch lowers it
	errs := slices.Concat(k.applyAll(renewAddress, wanted, nil), k.applyAll(addSubnetRoute, k.subnetRoutes(), nil))
	if len(errs) > 0 {
		k.failures.set(fault.VIPAddresses, changeErrors(errs))
		k.expires, k.nextScan = 0, min(k.nextScan, k.now()+scanRetry)
	}
}
