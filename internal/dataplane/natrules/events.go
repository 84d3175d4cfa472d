package natrules

import (
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
)

// Bits of the events that a conntrack entry reports.
const (
	onReply, onStateOfTCP = 1 << 3, 1 << 5
	// allEvents lacks those of helpers, marks and security marks, whose names nft prints, but cannot read.
	allEvents = (1<<11 - 1) &^ (1<<6 | 1<<7 | 1<<9)
)

// eventChain accepts a TCP packet, and spares the kernel the events that the agents discard. A SYN or a FIN leads only to
// states that last for a round trip. The kernel reports after all chains, so each packet decides about its own event.
// Both directions of a connection must therefore come here, or neither.
func (f *family) eventChain() nft.Chain {
	report := func(events uint32) rule {
		return rule{
			&expr.Immediate{Register: nft.Register, Data: native(events)},
			&expr.Ct{Key: expr.CtKeyEVENTMASK, SourceRegister: true, Register: nft.Register},
		}
	}
	passing := join(transport.is(unix.IPPROTO_TCP), flags.and([]byte{syn | fin}).isNot(0))

	return f.chain("events",
		one(passing, report(allEvents&^(onReply|onStateOfTCP)), accept),
		one(report(allEvents), accept),
	)
}

// acceptIf returns the rules that accept the packets of TCP and UDP that match. Those of TCP go to events.
func acceptIf(match rule, events nft.Chain) []rule {
	return []rule{
		join(transport.is(unix.IPPROTO_TCP), match, nft.GoTo(events.Chain)),
		join(transport.is(unix.IPPROTO_UDP), match, accept),
	}
}
