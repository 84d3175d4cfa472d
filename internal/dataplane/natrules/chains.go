package natrules

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Priorities of chains.
const (
	first           = -500
	beforeConntrack = -300
	beforeFirewall  = -140
	beforeIPVS      = 97 // in input; it has 98 and 99
	afterIPVS       = 101
	beforeLocalNAT  = -101
	beforeLocalIPVS = -99 // in output; it takes requests at -98
	afterLocalIPVS  = -97
	beforeOtherNAT  = -199 // the first rule that translates wins; this is the earliest for the type nat
)

// A shape says which sets of a family exist. They are those with elements, and those that the kernel fills.
type shape map[*nftables.Set]bool

func (s shape) has(p portSet) bool { return s[p.single] || s[p.blocks] }

// chains returns the chains for a shape, each after those that it names.
func (f *family) chains(s shape, a allowance, own Share) (all []nft.Chain) {
	all = f.exemptChains(s)
	if s.has(f.marks) {
		all = append(all, f.listChains(s.has(f.snat))...)
	}
	if s.has(f.direct) {
		all = append(all, f.untrackChains()...)
	}
	if s.has(f.snat) {
		admit, events := f.admitChain(a), f.eventRules()
		answers, local := f.answerChains(s, events)
		all = slices.Concat(all, []nft.Chain{admit, events.certain, events.likely}, answers, f.natChains(own),
			f.guardChains(admit, local, events), f.checkChains(admit, events), f.ownServerChains(local))
	}
	return f.matchable(all, s)
}

// matchable removes the rules that look into a set which the shape lacks.
func (f *family) matchable(all []nft.Chain, s shape) []nft.Chain {
	for i, ch := range all {
		all[i].Rules = slices.DeleteFunc(slices.Clone(ch.Rules), func(r rule) bool {
			return slices.ContainsFunc(r, func(e expr.Any) bool {
				lookup, ok := e.(*expr.Lookup)
				return ok && slices.ContainsFunc(f.sets, func(set *nftables.Set) bool { return set.Name == lookup.SetName && !s[set] })
			})
		})
	}
	return all
}

func (f *family) chain(name string, rules ...[]rule) nft.Chain {
	return nft.Chain{Chain: &nftables.Chain{Table: f.table, Name: name}, Rules: slices.Concat(rules...)}
}

func (f *family) hook(name string, hook *nftables.ChainHook, priority nftables.ChainPriority, rules ...[]rule) nft.Chain {
	return nft.Chain{Chain: nft.BaseChain(f.table, name, hook, priority), Rules: slices.Concat(rules...)}
}

func one(parts ...rule) []rule { return []rule{join(parts...)} }

// listChains give the packets of port lists their marks for as long as IPVS looks at them.
func (f *family) listChains(snat bool) []nft.Chain {
	// Packets for the real server on this host, and probes, have their service already.
	set := one(markBetween(ipvs.FirstProbeMark, ipvs.ForwardedMark), accept)
	if snat { // a server on this host may answer to a source port that is also in a list
		set = append(set, join(isReply, accept))
	}
	set = append(set, f.marks.rules(nil, f.ends().to, setMark, accept)...)
	unset := one(
		mark.and(native(^uint32(ipvs.LastListMark-ipvs.FirstListMark))).is(native(ipvs.FirstListMark)...),
		markWith(0),
	)
	return []nft.Chain{
		f.hook("mark-remote", nftables.ChainHookInput, beforeIPVS, set),
		f.hook("unmark-delivered", nftables.ChainHookInput, afterIPVS, unset),
		f.hook("unmark-forwarded", nftables.ChainHookOutput, first, unset),
		f.hook("mark-local", nftables.ChainHookOutput, beforeLocalIPVS, one(forwarded, accept), set),
		f.hook("unmark-local", nftables.ChainHookOutput, afterLocalIPVS, unset),
	}
}

// untrackChains keep conntrack away from services whose answers it never sees. With net.ipv4.vs.conntrack, their
// connections would fill its table, and be invalid after the first packet.
func (f *family) untrackChains() []nft.Chain {
	e := f.ends()
	untrack := f.chain("untrack",
		f.answers.rules(in(f.servers, e.to.address, e.from.address), end{e.to.address, e.from.port}, accept), // to a source port
		one(toThisHost, rule{&expr.Notrack{}}), // a standby may masquerade the packets that it routes to the owner
	)
	// A service for every port, which has only blocks, shares its address with others.
	inBlock := f.chain("untrack-block", f.tracked.rules(nil, e.to, accept), one(nft.GoTo(untrack.Chain)))
	single, block := f.direct.rules(in(f.directPorts, e.to.port), e.to, nft.GoTo(untrack.Chain))[:1], f.direct.rules(nil, e.to, nft.GoTo(inBlock.Chain))[1:]
	return []nft.Chain{untrack, inBlock, f.hook("arriving", nftables.ChainHookPrerouting, beforeConntrack, single, block)}
}

// ownServerChains let a program on a standby reach the server on that host. IPVS changes the destination, but keeps the
// route to the owner. The kernel looks for a new route if the mark changes, to any value.
func (f *family) ownServerChains(localAnswer nft.Chain) []nft.Chain {
	e, leaves, rerouted := f.ends(), notLoopback(expr.MetaKeyOIFTYPE), join(toThisHost, markWith(ipvs.FirstListMark))
	reroute := f.hook("own-server", nftables.ChainHookOutput, afterLocalIPVS+1,
		one(forwarded, accept),
		// With IPv6, a server's socket keeps its route to the former owner, and would never get its reset.
		one(leaves, in(f.servers, e.to.address, e.from.address), tcpFlags(syn, 0), rerouted),
		one(isReply, nft.GoTo(localAnswer.Chain)),
		forEachProtocol(f.snat.rules(join(isRequest, leaves), e.service, rerouted)),
	)
	reroute.Type = nftables.ChainTypeRoute
	return []nft.Chain{reroute}
}

// guardChains drop what arrives without a conntrack entry and cannot get one. The host must not reset or reject the
// packet of a server: another director may have its entry, as in a planned move. Nor may IPVS take it for a new connection.
func (f *family) guardChains(admit, localAnswer nft.Chain, events eventRules) []nft.Chain {
	e := f.ends()
	known := []rule{join(status.hasAny(confirmed), accept), join(untracked, accept)}
	fromServer, answer := in(f.servers, e.to.address, e.from.address), end{e.to.address, e.from.port}
	stray := f.chain("stray",
		one(tcpFlags(syn|ack, syn), accept), one(hasSocket, accept), // the server is a client of this host
		f.answers.rules(nil, answer, nft.Drop),
	)
	early := f.chain("early-stray",
		f.answers.rules(tcpFlags(syn|ack, syn|ack), answer, nft.Drop),
		f.tracked.rules(nil, e.to, accept), f.direct.rules(nil, e.to, accept), // only IPVS knows whether the server is its client
		one(nft.GoTo(stray.Chain)),
	)
	refuse := f.chain("refuse", one(tcpFlags(syn, 0), reset), one(transport.is(unix.IPPROTO_UDP), nft.Drop))
	forgotten := f.forgottenChain()
	return []nft.Chain{
		stray, early, refuse, forgotten,
		f.hook("guard", nftables.ChainHookInput, beforeFirewall, known,
			one(in(f.ended, transport, e.from.address, e.from.port, e.to.address, e.to.port), nft.GoTo(refuse.Chain)),
			f.snat.rules(state.hasAny(expr.CtStateBitINVALID), e.to, nft.Drop), // it would leave with the client's address
			f.snat.rules(join(in(f.full, transport), status.hasNone(confirmed)), e.to, nft.Drop),
			one(fromServer, nft.GoTo(early.Chain)),
		),
		f.hook("late-guard", nftables.ChainHookInput, afterIPVS,
			events.choose,
			one(isReply, notLoopback(expr.MetaKeyIIFTYPE), nft.GoTo(localAnswer.Chain)),              // own-server has had the others
			f.snat.rules(join(status.hasAny(sourceNAT), isRequest), e.to, nft.GoTo(forgotten.Chain)), // IPVS has not taken it
			known,
			one(fromServer, nft.GoTo(stray.Chain)),
			forEachProtocol(f.snat.rules(nil, e.service, nft.GoTo(admit.Chain))), // for the server on this host
		),
	}
}

// forgottenChain ends a TCP connection that has a translation, but no entry in IPVS. The host's own reset would go to the
// translated source, so the client would wait until TCP gives up. The first packets are only dropped, because the
// former owner's sync record may be late.
func (f *family) forgottenChain() nft.Chain {
	e, midway := f.ends(), tcpFlags(syn, 0)
	flow := []field{e.client.address, e.client.port, e.service.address, e.service.port}
	return f.chain("forgotten",
		forEachProtocol(f.snat.rules(nil, e.server, accept)), // the entry leads to this host, so its source is not ours
		one(midway, in(f.awaited, flow...), nft.Drop),
		one(midway, in(f.missed, flow...), reset),
		one(midway, add(f.awaited, flow...), add(f.missed, flow...), nft.Drop),
		one(midway, reset), // a set is full
	)
}

// checkChains stop packets about which IPVS and conntrack disagree, because one of them has lost a connection. The
// source port of an entry may belong to another client on any other server than the one that the entry names.
func (f *family) checkChains(admit nft.Chain, events eventRules) []nft.Chain {
	e := f.ends()
	begins := status.hasNone(confirmed)
	unmatched := f.chain("unmatched",
		events.choose,
		one(fromThisHost, accept),
		// In the middle of a connection, a new port could only be wrong.
		one(begins, tcpFlags(syn, 0), reset),
		one(begins, nft.GoTo(admit.Chain)),
		// A flow would keep its entry alive for ever.
		forEachProtocol(one(add(f.stale, transport, e.client.address, e.client.port, e.service.address, e.service.port))),
		one(nft.Drop),
	)
	ofService := forEachProtocol(f.snat.rules(isRequest, e.service, nft.GoTo(unmatched.Chain)))
	toItsServer := in(f.samePort, e.to.address, e.to.port, e.server.address, e.server.port)
	compare := f.chain("compare",
		one(transport.is(unix.IPPROTO_TCP), toItsServer, nft.GoTo(events.likely.Chain)),
		one(transport.is(unix.IPPROTO_UDP), toItsServer, accept),
		forEachProtocol(one(in(f.samePort, e.to.address, e.to.port, e.to.address, e.to.port), isRequest, nft.GoTo(unmatched.Chain))), // its server may be in a list too
		one(in(f.sameHost, e.service.address, e.to.address, e.server.address), nft.GoTo(events.likely.Chain)),
		events.choose,
		ofService,
	)
	return []nft.Chain{
		unmatched, compare,
		f.hook("check-requests", nftables.ChainHookOutput, beforeFirewall,
			one(status.hasAny(sourceNAT), nft.GoTo(compare.Chain)),
			one(untracked, accept),
			one(transport.is(unix.IPPROTO_TCP), status.hasAny(confirmed), accept), // of another service, or older than the rules
			ofService,
		),
	}
}
