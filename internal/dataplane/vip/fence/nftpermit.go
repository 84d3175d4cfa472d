package fence

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

var (
	ipKeys  = [][]byte{{ipv4}, {ipv6}}
	arpKeys = [][]byte{etherType(unix.ETH_P_IP)}
)

// A grant is a Permit that has been given. The zero value is none.
type grant struct {
	end   time.Time // by the wall clock
	limit time.Time // by the monotonic clock
}

// grants has the grant of each slot.
type grants [slot.Count]grant

// An opening says how the doors hold some grants. Slots with equal grants share the permit of the first of them, so that
// a renewal for many groups costs no more than one for a single group.
type opening struct {
	main grant
	own  grants
	with [slot.Count]*door // whose permit the slot uses; nil: its own
}

// opening distributes the grants among the doors of a fence.
func (g *grants) opening(of *content, now time.Time) (o opening) {
	if !of.grouped() {
		return opening{main: g[slot.Default]}
	}
	first, all := map[grant]*door{}, of.used == of.doors()
	for id := range of.doors().All() {
		if all = all && g[id].limit.After(now); len(first) == 0 {
			o.main = g[id]
		}
		o.main = grant{earlier(o.main.end, g[id].end), earlier(o.main.limit, g[id].limit)}
		if o.with[id] = first[g[id]]; o.with[id] == nil || g[id] == (grant{}) {
			first[g[id]], o.own[id], o.with[id] = doors[id], g[id], nil
		}
	}
	if !all {
		o.main = grant{}
	}
	return o
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// owner reports whether the host has a permit for every VIP.
func (o *opening) owner() bool { return o.main != grant{} }

// write changes a fence from was to o. It also writes the doors of the slots in anyway.
func (o *opening) write(c *nftables.Conn, of *content, was *opening, anyway slot.Set, now time.Time) error {
	switch {
	case !of.grouped() && !o.owner(): // the fence may be that of an older release, with other chains
		mainDoor.revoke(c)
	case o.main != was.main || anyway != 0:
		if err := mainDoor.permitUntil(c, o.main, now); err != nil {
			return err
		}
	}
	if o.owner() != was.owner() {
		setRouting(c, o.owner())
	}
	for id := range of.doors().All() {
		if o.own[id] != was.own[id] || anyway.Has(id) {
			if err := doors[id].permitUntil(c, o.own[id], now); err != nil {
				return err
			}
		}
		if o.with[id] != was.with[id] || anyway.Has(id) {
			for _, ch := range doors[id].entries(cmp.Or(o.with[id], doors[id])) {
				ch.Rewrite(c)
			}
		}
	}
	return nil
}

// Permit replaces the permit. Packets pass until the wall clock reaches end, and for at most d from
// now; d limits the permit if the clock is set back. If d is below MinPermit, the error matches
// os.ErrInvalid.
func (f *NFT) Permit(end time.Time, d time.Duration) error {
	return f.PermitSlots(Permit{End: end, Lasts: d})
}

// PermitSlots does the same as Permit for some slots, in one transaction. Equal permits cost no more than one.
func (f *NFT) PermitSlots(permits ...Permit) error {
	next, now := f.grants, time.Now()
	for _, p := range permits {
		if p.Lasts < MinPermit {
			return fmt.Errorf("permit for %s: %w", p.Lasts, os.ErrInvalid)
		}
		if everySlot.Has(p.Slot) {
			next[p.Slot] = grant{p.End.Round(0), now.Add(p.Lasts)}
		}
	}
	if err := f.open(next.opening(f.content, now), 0, now, func(*nftables.Conn) {}); err != nil {
		return fmt.Errorf("open the fence: %w", err)
	}
	f.grants = next
	return nil
}

// Shut ends the permits of all slots, and admits no relayed packets.
func (f *NFT) Shut() error { return f.ShutSlots(everySlot) }

// ShutSlots does the same as Shut for some slots, in one transaction. If another process has built the fence, it shuts all.
func (f *NFT) ShutSlots(ids slot.Set) error {
	ids &= everySlot
	for id := range ids.All() {
		f.grants[id] = grant{}
	}
	inherited, err := f.inheritedPermits()
	if now := time.Now(); err == nil {
		err = f.open(f.grants.opening(f.content, now), ids, now, func(c *nftables.Conn) {
			for _, s := range inherited {
				c.FlushSet(s)
			}
			for id := range ids.All() {
				if d := f.content.door(id); d != nil && f.receptions[id] != nil { // the fence of an older release lacks these sets
					d.stopReceiving(c)
				}
			}
		})
	}
	if err != nil {
		return fmt.Errorf("shut the fence: %w", err)
	}
	for id := range ids.All() {
		f.receptions[id] = nil
	}
	return nil
}

// open makes a transaction that leads to next, and has what more adds.
func (f *NFT) open(next opening, anyway slot.Set, now time.Time, more func(*nftables.Conn)) error {
	if f.unsure {
		anyway = everySlot
	}
	if anyway == 0 && next == f.opening {
		return nil
	}
	err := f.nft.Commit(func(c *nftables.Conn) error {
		more(c)
		return next.write(c, f.content, &f.opening, anyway, now)
	})
	if f.unsure = err != nil; err != nil {
		return err
	}
	if f.opening = next; !f.content.grouped() && !next.owner() {
		f.nft.Forget() // the transaction changes the generation only if there was a permit, which may have expired
	}
	return nil
}

// inheritedPermits returns the slots' permit sets in a fence that another process has built.
func (f *NFT) inheritedPermits() (permits []*nftables.Set, err error) {
	if f.content != nil && !f.content.stale {
		return nil, nil
	}
	for _, t := range fenceTables {
		_, err := f.nft.Read(t, func(c *nftables.Conn) error {
			there, err := c.GetSets(t)
			for _, s := range there {
				if strings.HasPrefix(s.Name, mainDoor.permit.Name+"-") {
					permits = append(permits, s)
				}
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return permits, nil
}

// permitChains returns the chains that hold the end of the permit. A permit is an element for each protocol, which the
// kernel removes after a timeout, and a rule that requires the element and compares the wall clock with the end. So its
// size does not depend on the number of VIPs.
func (d *door) permitChains(end time.Time) []nft.Chain {
	protocol := meta(expr.MetaKeyNFPROTO)
	chains := []nft.Chain{
		{Chain: d.lease, Rules: [][]expr.Any{rule(protocol, nft.InSet(d.permit), clock(expr.CmpOpLt, end), pass)}},
		{Chain: d.arpLease, Rules: [][]expr.Any{rule(arpProtocol, nft.InSet(d.arpPermit), clock(expr.CmpOpLt, end), pass)}},
	}
	if d != mainDoor {
		return chains
	}
	// These rules are inverted, because the chain's policy accepts packets faster than a verdict.
	return append(chains, nft.Chain{Chain: prerouting, Rules: [][]expr.Any{
		rule(protocol, notInSet(d.permit), nft.GoTo(unpermitted)),
		rule(clock(expr.CmpOpGte, end), nft.GoTo(unpermitted)),
	}})
}

// metaTimeNS is NFT_META_TIME_NS, the wall clock in nanoseconds in the host's byte order (Linux
// 5.4).
const metaTimeNS = 30

// clock compares the wall clock with t.
func clock(op expr.CmpOp, t time.Time) []expr.Any {
	const size = 8
	return rule(meta(metaTimeNS), []expr.Any{
		&expr.Byteorder{SourceRegister: nft.Register, DestRegister: nft.Register, Op: expr.ByteorderHton, Len: size, Size: size},
	}, compare(op, binary.BigEndian.AppendUint64(nil, uint64(t.UnixNano()))))
}

// permitUntil replaces the permit.
//
// The rule with the wall clock ends a permit on time, whatever delays the transaction or the
// kernel's ticks. The timeouts of the elements matter only if the wall clock is set back. So a permit
// lasts too long only if the clock is set back, and it is short or the transaction or a tick is late.
//
// The rule alone shuts a door, and its elements are left to expire. A packet on its way through a
// transaction meets the old rules but the new elements, and those rules may lead an open slot to this door.
func (d *door) permitUntil(c *nftables.Conn, g grant, now time.Time) error {
	left, end := g.limit.Sub(now), time.Unix(0, 0)
	if left > 0 {
		d.revoke(c)
		left, end = timeout(max(left, MinPermit), boottime.Tick(), boottime.SinceTick()), g.end
		if err := (nft.Contents{d.permit: ipKeys, d.arpPermit: arpKeys}).Add(c, left); err != nil {
			return err
		}
	}
	for _, ch := range d.permitChains(end) {
		ch.Rewrite(c)
	}
	return nil
}

// transaction is the longest time that a permit usually takes to reach the kernel.
const transaction = 500 * time.Microsecond

// spareTick is the length of a permit, in ticks, from which it can afford to end a few ticks early.
const spareTick = 32

// timeout returns the longest timeout of an element that ends before d has passed. The kernel counts
// whole ticks from the last tick before it receives the element. since is boottime.SinceTick, which may be
// up to a tick too long. A short permit has no time to spare for that, and may last that much longer.
func timeout(d, tick, since time.Duration) time.Duration {
	switch {
	case d >= spareTick*tick:
		// Only ticks that were certainly missed count, and the transaction may take a whole tick.
		since = max(since-2*tick, 0) - tick
	case since < tick && since+transaction > tick:
		since -= tick // the kernel may receive the element after the next tick
	}
	whole := (d + since).Truncate(tick)
	return (whole + time.Millisecond - 1).Truncate(time.Millisecond) // the unit of nftables
}

// Holds returns for how long a permit with Lasts d stays open. The kernel ends a long one a few ticks early.
// A permit of fewer than 32 ticks cannot spare them, and may end up to two ticks before the result.
func (*NFT) Holds(d time.Duration) time.Duration { return holds(d, boottime.Tick()) }

// holds returns the earliest end of a long permit, unless the kernel misses ticks.
func holds(d, tick time.Duration) time.Duration {
	if d < spareTick*tick {
		return d
	}
	return (d - 2*tick).Truncate(tick)
}

// revoke ends the permit. Flushing a set, unlike deleting its elements, succeeds if they have expired.
func (d *door) revoke(c *nftables.Conn) {
	c.FlushSet(d.permit)
	c.FlushSet(d.arpPermit)
}
