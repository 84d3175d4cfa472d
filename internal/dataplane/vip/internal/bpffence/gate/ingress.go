package gate

import (
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"
)

// forVIP is the tag of a packet that arrived for a VIP while its slot was shut. If its destination is
// another one later, it was translated, as for a container's port, and must not go on. The tag is the packet's
// hash: the host's rules use the mark, forwarding resets the priority, and other filters reset tc_index.
const forVIP = 0x69707673

func tag() code {
	return code{asm.Mov.Reg(asm.R1, packet), asm.Mov.Imm(asm.R2, forVIP), asm.FnSetHash.Call()}
}

// untag removes the tag, or jumps if there is none.
func untag(to string) code {
	return join(ifField(skbHash, asm.JNE, forVIP, to), code{asm.Mov.Reg(asm.R1, packet), asm.FnSetHashInvalid.Call()})
}

// ingress refuses the packets to VIPs that this host would take itself. It lets the host route the others to the
// owner.
func (g *Gate) ingress(admitted Labels) code {
	return join(
		code{asm.Mov.Reg(packet, asm.R1)},
		g.ifAllOpen("fast"),
		code{asm.Mov.Reg(asm.R1, packet), asm.Mov.Reg(asm.R2, asm.R0)},
		slowPath(),
		keepTime(asm.R2),

		readDestination("first", "pass"),
		code{asm.JEq.Imm(asm.R0, 0, "read")},
		gather(),
		readDestination("again", "pass"),
		label("read"),
		g.lookUpShutVIP("other"),

		code{asm.Mov.Imm(kind, int32(Other))},
		lookUpInterface(g.links.m, "known"),
		code{asm.LoadMem(kind, asm.R0, 0, asm.Half)},
		label("known"),
		ifKind(asm.JNE, Ethernet, "no sender"),
		readEtherSource(),
		lookUp(g.senders.m, word, "foreign"),
		code{asm.LoadMem(scratch, asm.R0, 0, asm.DWord)},
		code{asm.Mov.Reg(asm.R1, vipBits), asm.And.Imm(asm.R1, slotBits), asm.Mov.Reg(asm.R2, scratch), asm.RSh.Reg(asm.R2, asm.R1)},
		unlessBit(asm.R2, former, "not relayed"),
		g.ifBefore(receivingOffset, "take"),
		label("not relayed"),
		unlessBit(scratch, director, "foreign"),
		ifBit(vipBits, served, "admit"),
		jump("foreign"),

		label("no sender"),
		unlessBit(vipBits, served, "foreign"),
		ifKind(asm.JEq, Loopback, "take"), // the rules in nftables have marked it
		ifKind(asm.JNE, Tunnel, "foreign"),
		label("admit"),
		setField(skbMark, admitted.Mark),
		setField(skbPriority, admitted.Priority),
		label("take"),
		untag("pass"),
		jump("pass"),

		label("foreign"),
		tag(),
		ifRouted("pass"),
		// The host's stack ignores a frame for another host, but a relay in nftables still sees it.
		code{asm.Mov.Reg(asm.R1, packet), asm.Mov.Imm(asm.R2, unix.PACKET_OTHERHOST), asm.FnSkbChangeType.Call(), asm.JNE.Imm(asm.R0, 0, "drop")},
		result(actStop),

		label("other"),
		ifField(skbHash, asm.JNE, forVIP, "pass"), // br_netfilter translates between a port and its bridge
		label("drop"),
		result(actDrop),
		label("pass"),
		result(actContinue),
	)
}

func unlessBit(r asm.Register, bit int32, to string) code {
	return code{asm.Mov.Reg(asm.R0, r), asm.And.Imm(asm.R0, bit), asm.JEq.Imm(asm.R0, 0, to)}
}

// readDestination puts the packet's destination into address, like read, or jumps if the packet is not IP. name
// makes its labels unique.
func readDestination(name, notIP string) code {
	return join(
		ifField(skbProtocol, asm.JEq, network(unix.ETH_P_IP), name+" IPv4"),
		ifField(skbProtocol, asm.JNE, network(unix.ETH_P_IPV6), notIP),
		read6(destination6),
		jump(name+" done"),
		label(name+" IPv4"),
		read4(destination4),
		label(name+" done"),
	)
}

// ifRouted jumps unless the packet is for this host, or the host does not forward it.
func ifRouted(to string) code {
	const ( // struct bpf_fib_lookup, and results
		size                                  = 64
		family, length, index, source, target = 0, 6, 8, 16, 32
		notForwarded, forwardingOff           = 4, 5
	)
	return join(
		zero(route, size),
		code{asm.LoadMem(asm.R0, packet, skbInterface, asm.Word), asm.StoreMem(asm.RFP, route+index, asm.R0, asm.Word)},
		code{asm.StoreImm(asm.RFP, route+length, 1, asm.Half)}, // fits every MTU
		ifField(skbProtocol, asm.JEq, network(unix.ETH_P_IP), "route IPv4"),
		code{asm.StoreImm(asm.RFP, route+family, unix.AF_INET6, asm.Byte)},
		read(source6, 32, route+source),
		jump("route"),
		label("route IPv4"),
		code{asm.StoreImm(asm.RFP, route+family, unix.AF_INET, asm.Byte)},
		read(source4, 4, route+source),
		read(destination4, 4, route+target),
		label("route"),
		code{asm.Mov.Reg(asm.R1, packet)},
		pointTo(asm.R2, route),
		code{
			asm.Mov.Imm(asm.R3, size), asm.Mov.Imm(asm.R4, 0), asm.FnFibLookup.Call(),
			asm.JEq.Imm32(asm.R0, notForwarded, "not routed"),
			asm.JEq.Imm32(asm.R0, forwardingOff, "not routed"),
			asm.JSGE.Imm32(asm.R0, 0, to),
		},
		label("not routed"),
	)
}
