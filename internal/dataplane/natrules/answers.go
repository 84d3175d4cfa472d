package natrules

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
)

// IPVS finds the entry of an answer by its client and its server alone, and takes the newest. That is the wrong one if a
// client reaches the same server through two services from one port, or if a standby is the server and has a copy of the
// entry. Conntrack tells these connections apart, so these chains give each answer the source that conntrack knows.

// ofOtherNAT passes the connections of other programs' DNAT, which the kernel undoes only later.
var ofOtherNAT = one(status.hasAny(destinationNAT), accept)

// answerChains correct the answers that IPVS has seen. Those to and from this host's programs must go to local.
func (f *family) answerChains(s shape, events eventRules) (all []nft.Chain, local nft.Chain) {
	e, tcp := f.ends(), transport.is(unix.IPPROTO_TCP)
	restore := f.chain("restore-source", one(translatedTCP, jumpTo(events.likely)), f.sourceFromConntrack())
	restored := nft.GoTo(restore.Chain)
	local = f.chain("local-answer", ofOtherNAT, f.snat.rules(nil, e.from, restored), forEachProtocol(f.snat.rules(nil, e.service, restored)))

	// IPVS is nearly always right, and rewriting a packet costs more than finding that out.
	hasItsSource := in(f.sameService, e.from.address, e.from.port, transport, e.service.address, e.service.port)
	routed := f.chain("routed-answer", ofOtherNAT,
		one(transport.is(unix.IPPROTO_UDP), hasItsSource, accept),
		f.snat.rules(nil, e.from, restored),
		one(status.hasNone(sourceNAT), accept),
		forEachProtocol(f.snat.rules(nil, e.service, fromThisHost, restored)), // the entry of a service without SNAT, or of a deleted one
		f.shared.rules(tcp, e.service, restored),                              // an entry with droute leaves the source as it is
		forEachProtocol(f.snat.rules(nil, e.service, nft.Drop)),               // IPVS has no entry, so the translation is stale
	)
	check := f.hook("check-answers", nftables.ChainHookForward, afterIPVS,
		one(translatedTCP, hasItsSource, nft.GoTo(events.certain.Chain)), // one look-up for both questions
		one(isReply, nft.GoTo(routed.Chain)),
		events.choose, // a standby routes these requests to the owner
	)

	all = []nft.Chain{restore, local, routed, check}
	if s.has(f.shared) {
		all = slices.Concat(all, f.closingChains(restore))
	}
	return all, local
}

// closingChains take a server's FIN or RST past IPVS if it might close the entry of another open connection.
func (f *family) closingChains(restore nft.Chain) []nft.Chain {
	e := f.ends()
	closes := one(transport.is(unix.IPPROTO_TCP), flags.and([]byte{fin | rst}).isNot(0), isReply, status.hasNone(destinationNAT),
		in(f.clashes, e.client.address, e.client.port, e.server.address, e.server.port), nft.GoTo(restore.Chain))
	return []nft.Chain{
		f.hook("closing-routed", nftables.ChainHookForward, beforeIPVS, closes),
		f.hook("closing-delivered", nftables.ChainHookInput, beforeIPVS, closes),
		f.hook("closing-local", nftables.ChainHookOutput, beforeLocalNAT, closes),
	}
}

// sourceFromConntrack returns the rules that give an answer the address and port that its client has asked for.
func (f *family) sourceFromConntrack() []rule {
	const ipChecksum, tcpChecksum, inTransportChecksum = 10, 16, unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR
	write := func(value field, to expr.Payload) rule {
		to.OperationType, to.SourceRegister, to.Len = expr.PayloadWrite, nft.Register, value.size
		return append(load(value), &to)
	}
	service := f.ends().service
	address := expr.Payload{Base: expr.PayloadBaseNetworkHeader, Offset: f.from, CsumType: nft.NoChecksum, CsumFlags: inTransportChecksum}
	if f == family4 {
		address.CsumType, address.CsumOffset = expr.CsumTypeInet, ipChecksum
	}
	return []rule{
		join(transport.is(unix.IPPROTO_TCP), write(service.address, address),
			write(service.port, expr.Payload{Base: expr.PayloadBaseTransportHeader, CsumType: expr.CsumTypeInet, CsumOffset: tcpChecksum}), accept),
		// Only the flag spares a datagram that has no checksum.
		join(transport.is(unix.IPPROTO_UDP), write(service.address, address),
			write(service.port, expr.Payload{Base: expr.PayloadBaseTransportHeader, CsumType: nft.NoChecksum, CsumFlags: inTransportChecksum})),
	}
}
