package fence

import (
	"encoding/binary"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/nft"
)

// A permitPart lets the packets of one table pass while this host is the owner. It is an element for
// each protocol, which the kernel removes after a timeout, and a rule that requires the
// element and compares the wall clock with the end of the permit. A permit covers all packets, so
// its size does not depend on the number of VIPs.
type permitPart struct {
	set  *nftables.Set
	key  []expr.Any
	keys [][]byte
}

var (
	ipKeys  = [][]byte{{ipv4}, {ipv6}}
	arpKeys = [][]byte{binary.BigEndian.AppendUint16(nil, unix.ETH_P_IP)}

	forIP, forARP = permitPart{permit, meta(expr.MetaKeyNFPROTO), ipKeys}, permitPart{arpPermit, arpProtocol, arpKeys}
	permits       = []permitPart{forIP, forARP}
)

// permitChains returns the chains that hold the end of the permit. The rules for arriving packets are inverted,
// because the chain's policy accepts them faster than a verdict.
func permitChains(end time.Time) []nft.Chain {
	return []nft.Chain{
		{Chain: prerouting, Rules: [][]expr.Any{
			rule(forIP.key, notInSet(permit), nft.GoTo(unpermitted)),
			rule(clock(expr.CmpOpGte, end), nft.GoTo(unpermitted)),
		}},
		{Chain: lease, Rules: [][]expr.Any{forIP.acceptUntil(end)}},
		{Chain: arpLease, Rules: [][]expr.Any{forARP.acceptUntil(end)}},
	}
}

// metaTimeNS is NFT_META_TIME_NS, the wall clock in nanoseconds in the host's byte order (Linux
// 5.4).
const metaTimeNS = 30

// acceptUntil returns a rule that accepts packets until the wall clock reaches end, if the set has
// their protocol.
func (p permitPart) acceptUntil(end time.Time) []expr.Any {
	return rule(p.key, nft.InSet(p.set), clock(expr.CmpOpLt, end), pass)
}

// clock compares the wall clock with t.
func clock(op expr.CmpOp, t time.Time) []expr.Any {
	const size = 8
	return rule(meta(metaTimeNS), []expr.Any{
		&expr.Byteorder{SourceRegister: nft.Register, DestRegister: nft.Register, Op: expr.ByteorderHton, Len: size, Size: size},
	}, compare(op, binary.BigEndian.AppendUint64(nil, uint64(t.UnixNano()))))
}

// permitUntil replaces the permits. Packets pass until the wall clock reaches end, and for at most
// d.
//
// The rule with the wall clock ends a permit on time, whatever delays the transaction or the
// kernel's ticks. The timeouts of the elements matter only if the wall clock is set back. So a permit
// lasts too long only if the clock is set back, and it is short or the transaction or a tick is late.
func permitUntil(c *nftables.Conn, end time.Time, d time.Duration) error {
	revokePermits(c)
	d = timeout(d, boottime.Tick(), boottime.SinceTick())
	for _, p := range permits {
		if err := nft.AddKeys(c, p.set, p.keys, d); err != nil {
			return err
		}
	}
	for _, ch := range permitChains(end) {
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

// revokePermits ends all permits. Flushing a set, unlike deleting its elements, succeeds if they
// have expired.
func revokePermits(c *nftables.Conn) {
	for _, p := range permits {
		c.FlushSet(p.set)
	}
}
