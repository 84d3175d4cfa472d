package natrules

import (
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
)

// A SYN or a FIN leads only to states that last for a round trip, and that no other director needs. A socket's filter runs
// only after the kernel has built the event, so these rules keep it from building them.
//
// The mask of events belongs to the conntrack entry, and the kernel applies it after a packet's last chain. Each packet must
// therefore set it, or a FIN would silence the packet after it. The chains for input, forward and output all choose these
// packets by their entry alone, so no direction and no route can be left out.
//
// A FIN can still silence the end of a connection, if it meets the last ACK on another processor, or follows one that was
// dropped here. The next comparison repairs that. It cannot hide a new entry, a complete handshake, a deletion, or a change
// through netlink: each has a bit in both masks.

// Bits of the events that a conntrack entry reports.
const (
	onReply, onState            = 1 << 3, 1 << 5
	onHelper, onMark, onSecmark = 1 << 6, 1 << 7, 1 << 9

	// allEvents lacks those whose names nft prints, but cannot read.
	allEvents = (1<<11 - 1) &^ (onHelper | onMark | onSecmark)
)

var setEvents = &expr.Ct{Key: expr.CtKeyEVENTMASK, SourceRegister: true, Register: nft.Register}

// eventChain sets the mask for a packet of TCP. It has no verdict.
func (f *family) eventChain() nft.Chain {
	report := func(events uint32) rule {
		return rule{&expr.Immediate{Register: nft.Register, Data: native(events)}, setEvents}
	}
	opensOrCloses := join(transport.is(unix.IPPROTO_TCP), flags.and([]byte{syn | fin}).isNot(0))

	return f.chain("events",
		one(opensOrCloses, report(allEvents&^(onReply|onState)), rule{&expr.Verdict{Kind: expr.VerdictReturn}}),
		one(report(allEvents)),
	)
}

// translatedTCP matches the packets of TCP connections that have got another source.
var translatedTCP = join(transport.is(unix.IPPROTO_TCP), status.hasAny(sourceNAT))

// chooseEvents returns the rules that take the translated connections of the services through events.
func (f *family) chooseEvents(events nft.Chain) []rule {
	return f.snat.rules(translatedTCP, f.ends().service, rule{&expr.Verdict{Kind: expr.VerdictJump, Chain: events.Name}})
}
