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
// therefore set it, or a FIN would silence the packet after it. Only the translated TCP connections of the services are ever
// silenced, and each way on which the chains for input, forward and output accept their packets leads through eventRules.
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

// translatedTCP matches the packets of TCP connections that have got another source, and no other program's DNAT.
var translatedTCP = join(transport.is(unix.IPPROTO_TCP), status.and(native(sourceNAT|destinationNAT)).is(native(sourceNAT)...))

// eventRules are the ways in which a packet sets the mask. None has a verdict.
type eventRules struct {
	certain nft.Chain // for a translated connection of a service
	choose  []rule    // for any packet

	// likely is for a packet that another look-up has tied to a service or its server. It spares most packets those of choose.
	likely nft.Chain
}

func (f *family) eventRules() eventRules {
	report := func(events uint32) rule {
		return rule{&expr.Immediate{Register: nft.Register, Data: native(events)}, setEvents, &expr.Verdict{Kind: expr.VerdictReturn}}
	}
	midway := one(tcpFlags(syn|fin, 0), report(allEvents))

	certain := f.chain("events", midway, one(report(allEvents&^(onReply|onState))))
	choose := f.snat.rules(translatedTCP, f.ends().service, jumpTo(certain))
	return eventRules{certain: certain, choose: choose, likely: f.chain("likely-events", midway, choose)}
}

func jumpTo(to nft.Chain) rule { return rule{&expr.Verdict{Kind: expr.VerdictJump, Chain: to.Name}} }
