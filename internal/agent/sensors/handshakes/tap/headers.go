package tap

import (
	"math/bits"
	"slices"
	"unsafe"

	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"
)

// These parts of the program read the headers of a packet, in either direction.

// ipv4 copies the headers and sets length, or jumps for IPv6. It ignores packets with options, and later fragments.
func ipv4(otherFamily string) code {
	const version, total, fragment, protocol = header4, header4 + 2, header4 + 6, header4 + 9
	return slices.Concat(
		code{
			load32(r0, packet, skbProtocol),
			asm.JEq.Imm(r0, network(unix.ETH_P_IPV6), otherFamily),
			asm.JNE.Imm(r0, network(unix.ETH_P_IP), "done"),
		},
		copyHeaders(header4),
		code{
			local(r0, protocol, asm.Byte),
			asm.JNE.Imm(r0, unix.IPPROTO_TCP, "done"),
			local(r0, version, asm.Byte),
			asm.JNE.Imm(r0, 0x45, "done"),
			local(r0, fragment, asm.Half),
			asm.JSet.Imm(r0, network(0x1fff), "done"),
			local(length, total, asm.Half),
			asm.HostTo(asm.BE, length, asm.Half),
			asm.Sub.Imm32(length, tcp-header4),
		},
	)
}

// ipv6 is like ipv4. It ignores packets with extension headers.
func ipv6() code {
	const payload, nextHeader = header6 + 4, header6 + 6
	return slices.Concat(
		copyHeaders(header6),
		code{
			local(r0, nextHeader, asm.Byte),
			asm.JNE.Imm(r0, unix.IPPROTO_TCP, "done"),
			local(length, payload, asm.Half),
			asm.HostTo(asm.BE, length, asm.Half),
		},
	)
}

func copyHeaders(to int32) (c code) {
	// Without CAP_PERFMON, newer verifiers do not trust the helper to fill its buffer.
	c = append(c, asm.Mov.Imm(r2, 0))
	for place := int16(to) &^ 7; place < 0; place += 8 {
		c = append(c, asm.StoreMem(stack, place, r2, asm.DWord))
	}

	return append(c,
		asm.Mov.Reg(r1, packet),
		asm.Mov.Reg(r3, stack),
		asm.Add.Imm(r3, to),
		asm.Mov.Imm(r4, tcp+tcpCopied-to),
		asm.FnSkbLoadBytes.Call(),
		asm.JNE.Imm(r0, 0, "done"),
	)
}

// An end has the places of an address and of a port on the stack.
type end struct{ address, port int16 }

// ends returns the sender and the receiver of a packet whose addresses have that many bytes.
func ends(size int16) (from, to end) { return end{tcp - 2*size, tcp}, end{tcp - size, tcpPort} }

// hash sets both hashes and slotAt. They are the same for both directions of a connection.
func (a assembler) hash(client, server end) code {
	c := code{asm.LoadImm(r2, golden, asm.DWord), asm.LoadImm(clientHash, int64(a.seed), asm.DWord)}
	mix := func(into asm.Register, place int16, size asm.Size) {
		c = append(c, local(r0, place, size), asm.Xor.Reg(into, r0), asm.Mul.Reg(into, r2))
	}
	size := tcp - max(client.address, server.address)
	for _, address := range []int16{client.address, server.address} {
		for place := address; place < address+size; place += 4 {
			mix(clientHash, place, asm.Word)
		}
	}
	mix(clientHash, server.port, asm.Half)
	c = append(c, asm.Mov.Reg(flowHash, clientHash))
	mix(flowHash, client.port, asm.Half)

	// A client's hash is stored. Without this round, one known address would give away the seed, and so the others.
	fold := code{asm.Mov.Reg(r0, clientHash), asm.RSh.Imm(r0, 32), asm.Xor.Reg(clientHash, r0), asm.Mul.Reg(clientHash, r2)}
	rekey := code{asm.LoadImm(r0, int64(bits.Reverse64(a.seed)), asm.DWord), asm.Add.Reg(clientHash, r0)}
	return slices.Concat(c, fold, rekey, fold, a.element(slotAt, flowHash, slotBits, unsafe.Offsetof(inMemory.slots), unsafe.Sizeof(slot{})))
}
