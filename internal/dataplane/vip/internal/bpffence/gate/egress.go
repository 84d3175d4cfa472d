package gate

import (
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"
)

const (
	neighbourSolicitation  = 135 // ICMPv6 types
	neighbourAdvertisement = 136
	arpRequest             = 1
)

// egress drops what this host sends from a VIP, ARP and neighbour discovery included, and the packets to a VIP that it
// has translated. The packets that the owner forwards pass without a look at the clock.
func (g *Gate) egress() code {
	return join(
		code{
			asm.LoadMem(asm.R0, asm.R1, skbArrivedOn, asm.Word), asm.JEq.Imm(asm.R0, 0, "slow"),
			asm.LoadMem(asm.R0, asm.R1, skbHash, asm.Word), asm.JNE.Imm(asm.R0, forVIP, "fast"),
		},
		label("slow"),
		slowPath(),

		ifField(skbArrivedOn, asm.JEq, 0, "own"),
		untag("pass"),
		g.ifAllOpen("pass"),
		readDestination("forwarded", "pass"),
		g.lookUpVIP("drop"),
		jump("pass"),

		label("own"),
		g.ifAllOpen("pass"),
		keepTime(asm.R0),
		// Containers send through VLAN and macvlan interfaces above this one, and may be real servers. If
		// such an interface is the host's, it has the program too.
		ifField(skbVLANPresent, asm.JNE, 0, "pass"),
		code{asm.Mov.Imm(kind, int32(Other))},
		lookUpInterface(g.links.m, "sent"),
		code{asm.Mov.Reg(scratch, asm.R0), asm.LoadMem(kind, scratch, 0, asm.Half)},
		ifKind(asm.JNE, Ethernet, "sent"),
		readEtherSource(),
		unlessOwnMAC("pass"),

		label("sent"),
		ifField(skbProtocol, asm.JEq, network(unix.ETH_P_IPV6), "IPv6"),
		ifField(skbProtocol, asm.JEq, network(unix.ETH_P_ARP), "ARP"),
		ifField(skbProtocol, asm.JNE, network(unix.ETH_P_IP), "pass"),
		read4(source4),
		g.lookUpShutVIP("pass"),
		label("reply"), // from the real server, or to a relayed packet
		ifBit(vipBits, served, "pass"),
		g.ifBefore(receivingOffset, "pass"),
		jump("drop"),

		label("IPv6"),
		readByte(nextHeader),
		code{asm.JEq.Imm(asm.R0, unix.IPPROTO_ICMPV6, "ICMPv6")},
		read6(source6),
		g.lookUpShutVIP("pass"),
		jump("reply"),

		label("ICMPv6"),
		readByte(icmpType),
		code{asm.Mov.Reg(scratch, asm.R0), asm.JNE.Imm(scratch, neighbourAdvertisement, "by source")},
		read6(icmpTarget),
		g.lookUpShutVIP("by source"),
		jump("drop"),
		label("by source"),
		read6(source6),
		g.lookUpShutVIP("pass"),
		code{asm.JNE.Imm(scratch, neighbourSolicitation, "drop")},
		g.unlessReceiving("solicit", "drop"),
		g.solicitFromOwnAddress("drop"),
		jump("pass"),

		label("ARP"),
		read4(arpSender),
		g.lookUpShutVIP("pass"),
		readByte(arpOperation+1),
		code{asm.JNE.Imm(asm.R0, arpRequest, "drop")},
		g.unlessReceiving("ask", "drop"),
		zero(word, 8), // the sender 0.0.0.0, as in a probe (RFC 5227)
		pointTo(asm.R3, word),
		write(arpSender, 4),
		code{asm.JEq.Imm(asm.R0, 0, "pass")},

		label("drop"),
		result(actDrop),
		label("pass"),
		result(actContinue),
	)
}

// unlessOwnMAC compares word with the hardware address of the Link that scratch points to.
func unlessOwnMAC(to string) (c code) {
	const mac = 2 // offset in Link
	for i := int16(0); i < 6; i += 2 {
		c = append(c, asm.LoadMem(asm.R0, scratch, mac+i, asm.Half), asm.LoadMem(asm.R1, asm.RFP, word+i, asm.Half), asm.JNE.Reg(asm.R0, asm.R1, to))
	}
	return c
}

// unlessReceiving goes on only while this host answers relayed packets. It must then find its neighbours without
// naming the VIP. If the request were dropped, the kernel would repeat it only after a second.
func (g *Gate) unlessReceiving(name, to string) code {
	return join(ifKind(asm.JNE, Ethernet, to), g.ifBefore(receivingOffset, name), jump(to), label(name))
}

// solicitFromOwnAddress replaces the source, which is in address, with the interface's link-local address.
func (g *Gate) solicitFromOwnAddress(failed string) code {
	return join(
		lookUpInterface(g.sources.m, failed),
		code{asm.Mov.Reg(scratch, asm.R0)},
		pointTo(asm.R1, address),
		code{
			asm.Mov.Imm(asm.R2, 16), asm.Mov.Reg(asm.R3, scratch), asm.Mov.Imm(asm.R4, 16), asm.Mov.Imm(asm.R5, 0), asm.FnCsumDiff.Call(),
			asm.Mov.Reg(asm.R4, asm.R0), asm.Mov.Reg(asm.R1, packet), asm.Mov.Imm(asm.R2, etherSize+icmpChecksum), asm.Mov.Imm(asm.R3, 0),
			asm.Mov.Imm(asm.R5, unix.BPF_F_PSEUDO_HDR), asm.FnL4CsumReplace.Call(), asm.JNE.Imm(asm.R0, 0, failed),
			asm.Mov.Reg(asm.R3, scratch),
		},
		write(source6, 16),
		code{asm.JNE.Imm(asm.R0, 0, failed)},
	)
}

// write copies the bytes that R3 points to into an Ethernet frame, counting from the network header. R0 is 0 on success.
func write(offset, size int32) code {
	return code{
		asm.Mov.Reg(asm.R1, packet), asm.Mov.Imm(asm.R2, etherSize+offset), asm.Mov.Imm(asm.R4, size), asm.Mov.Imm(asm.R5, 0),
		asm.FnSkbStoreBytes.Call(),
	}
}
