package tap

import (
	"slices"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
)

// The program only records what is sent; sample.go says what that means. It uses only what the kernel allows
// without CAP_PERFMON, and so copies the headers instead of pointing into the packet.

type code = asm.Instructions

// The registers that survive calls.
const (
	// packet is struct __sk_buff. Once the headers are copied, the register points to the flow's slot.
	packet, slotAt = asm.R6, asm.R6
	clientHash     = asm.R7
	flowHash       = asm.R8
	// length is that of the TCP segment. For a SYN or a handshake, the register then points to the entry.
	length, entryAt = asm.R9, asm.R9
)

const r0, r1, r2, r3, r4, stack = asm.R0, asm.R1, asm.R2, asm.R3, asm.R4, asm.RFP

// Offsets in struct __sk_buff.
const skbType, skbProtocol, skbArrivedOn = 4, 16, 36

// Places on the stack. The IP header ends where TCP's begins, so both families share the code for TCP.
const (
	tcp, tcpCopied = -16, 16
	header4        = tcp - 20
	addresses4     = tcp - 8
	header6        = tcp - 40
	// source and destination are those of IPv6. For a SYN, those of IPv4 are moved there.
	source, destination = tcp - 32, tcp - 16
	// The destination and the port, which replaces the source port, make a key.
	keyAt, keyPort = destination, tcp

	savedPorts    = -64
	savedNext     = -72
	savedStanding = -80
)

// Offsets in the TCP header, and its flags.
const (
	tcpPort, tcpSequence, tcpAck, tcpOffset, tcpFlags = tcp + 2, tcp + 4, tcp + 8, tcp + 12, tcp + 13

	flagFIN, flagSYN, flagRST, flagACK = 0x01, 0x02, 0x04, 0x10
	// flagData is ours.
	flagData = 0x80
)

const (
	loopback = 1 // its index
	// golden is 2^64 divided by the golden ratio, which spreads the bits of a hash.
	golden = -0x61c8864680b583eb
	// near is how far a sequence number can get ahead while a connection is watched.
	near = 1 << 30
	// firstWindow is how far that of a client's first segment can be ahead, if earlier ones were lost.
	firstWindow = 1 << 16
	// tagShift leaves the bits of a hash that make a tag, or a rule.ClientID.
	tagShift = 16
	// clientClock turns nanoseconds into the unit of client.due, and a client's next sample is less than clientGap away.
	clientClock, clientGap = 20, 1024
)

// Only the offsets of these are used.
var (
	inMemory *memory
	inEntry  *entry
	inFlow   *flow
	inClient *client
	inSlot   *slot
)

// An assembler writes the program for two maps.
type assembler struct {
	shared, entries *ebpf.Map
	seed            uint64
}

func (a assembler) program() code {
	return slices.Concat(a.arrival(), a.fromClient(), a.toClient(), a.followSample(), a.followFlow(), a.syn(), a.sample(), a.wake())
}

// arrival counts the packet, and chooses its direction.
func (a assembler) arrival() code {
	packets := unsafe.Offsetof(inMemory.packets)
	return slices.Concat(
		code{
			asm.Mov.Reg(packet, r1),
			a.pointTo(r2, 0),
			load32(r0, r2, packets),
			// A count that has stopped does not move its cache line between the processors.
			asm.JGE.Imm(r0, BusyRate, "counted"),
			asm.Add.Imm(r0, 1),
			store32(r2, packets, r0),
			asm.JEq.Imm(r0, BusyRate, "wake"),
		},
		label("counted"),
		code{
			load32(r0, packet, skbType),
			asm.JNE.Imm(r0, unix.PACKET_HOST, "to client"),
			// The host's own checks are no clients.
			load32(r0, packet, skbArrivedOn),
			asm.JEq.Imm(r0, loopback, "done"),
		},
	)
}

// fromClient sorts a packet that has arrived into SYNs and later segments.
func (a assembler) fromClient() code {
	mapped := func(to int16, from asm.Register) code {
		return code{
			asm.StoreImm(stack, to, 0, asm.Word),
			asm.StoreImm(stack, to+4, 0, asm.Word),
			asm.StoreImm(stack, to+8, 0, asm.Half),
			asm.StoreImm(stack, to+10, -1, asm.Half),
			asm.StoreMem(stack, to+12, from, asm.Word),
		}
	}
	onlySYN := code{
		local(r0, tcpFlags, asm.Byte),
		asm.And.Imm(r0, flagSYN|flagACK|flagRST),
		asm.JLT.Imm(r0, flagSYN, "done"),
		asm.Xor.Imm(r0, flagSYN),
		asm.JSet.Imm(r0, flagSYN, "segment"),
		asm.JNE.Imm(r0, 0, "done"),
	}
	return slices.Concat(
		ipv4("ipv6 from client"),
		a.hash(ends(4)),
		onlySYN,
		code{local(r2, addresses4, asm.Word), local(r3, addresses4+4, asm.Word)},
		mapped(source, r2),
		mapped(destination, r3),
		jump("syn"),

		label("ipv6 from client"),
		ipv6(),
		a.hash(ends(16)),
		onlySYN,
		jump("syn"),
	)
}

// toClient notes what the director sends on a sampled connection. The socket gets such packets only during WatchAnswers.
func (a assembler) toClient() code {
	answers := unsafe.Offsetof(inSlot.answers)
	hash := func(size int16) code {
		server, client := ends(size)
		return a.hash(client, server)
	}
	return slices.Concat(
		label("to client"),
		code{asm.JNE.Imm(r0, unix.PACKET_OUTGOING, "done")},
		ipv4("ipv6 to client"),
		hash(4),
		jump("answer"),

		label("ipv6 to client"),
		ipv6(),
		hash(16),

		label("answer"),
		tag(r2, flowHash),
		code{
			load32(r1, slotAt, unsafe.Offsetof(inSlot.tag)),
			asm.JNE.Reg(r1, r2, "done"),
			local(r2, tcpFlags, asm.Byte),
			asm.And.Imm(r2, flagSYN|flagRST),
			asm.JSet.Imm(r2, flagRST, "answered"),
			asm.JEq.Imm(r2, 0, "reply"),
		},
		// A client refuses an answer that does not fit its SYN.
		number(r1, tcpAck),
		code{load32(r3, slotAt, unsafe.Offsetof(inSlot.next)), asm.Sub.Reg32(r1, r3), asm.JLE.Imm(r1, firstWindow, "answered")},
		jump("done"),

		label("reply"),
		unlessData("done"),
		code{asm.Mov.Imm(r2, flagData)},
		label("answered"),
		code{load8(r1, slotAt, answers), asm.Or.Reg(r1, r2), store8(slotAt, answers, r1)},
		jump("done"),
	)
}

// unlessData jumps if the segment is empty. It destroys r1.
func unlessData(to string) code {
	return code{local(r1, tcpOffset, asm.Byte), asm.RSh.Imm(r1, 4), asm.LSh.Imm(r1, 2), asm.JLE.Reg(length, r1, to)}
}

// followSample records a later segment of a sampled connection. An ACK or a RST after the SYN's sequence number shows
// that the client has got its answer.
func (a assembler) followSample() code {
	answered, asked := unsafe.Offsetof(inSlot.answered), unsafe.Offsetof(inSlot.asked)
	lastAck, closeFlags := unsafe.Offsetof(inSlot.lastAck), unsafe.Offsetof(inSlot.closeFlags)
	const now, flags, ack = r0, r2, r3
	ahead := func(to asm.Register) code {
		return append(number(to, tcpSequence), load32(r4, slotAt, unsafe.Offsetof(inSlot.next)), asm.Sub.Reg32(to, r4))
	}
	return slices.Concat(
		label("segment"),
		tag(r2, flowHash),
		code{load32(r1, slotAt, unsafe.Offsetof(inSlot.tag)), asm.JNE.Reg(r1, r2, "flow")},
		ahead(r1),
		code{asm.JGT.Imm(r1, near, "flow"), asm.FnKtimeGetNs.Call(), local(flags, tcpFlags, asm.Byte)},
		number(ack, tcpAck),
		code{load64(r1, slotAt, answered), asm.JNE.Imm(r1, 0, "later")},
		ahead(r1),
		code{
			asm.JGT.Imm(r1, firstWindow, "flow"),
			store8(slotAt, unsafe.Offsetof(inSlot.firstFlags), flags),
			store32(slotAt, unsafe.Offsetof(inSlot.firstAck), ack),
			store32(slotAt, lastAck, ack),
			store64(slotAt, answered, now),
		},
		label("later"),
		code{asm.Mov.Reg(r1, flags), asm.And.Imm(r1, flagACK), asm.JEq.Imm(r1, 0, "closing"), store32(slotAt, lastAck, ack)},
		label("closing"),
		code{
			asm.And.Imm(flags, flagFIN|flagRST),
			asm.JEq.Imm(flags, 0, "data"),
			load8(r1, slotAt, closeFlags),
			asm.JNE.Imm(r1, 0, "data"),
			load32(r1, slotAt, lastAck),
			store32(slotAt, unsafe.Offsetof(inSlot.closeAck), r1),
			store64(slotAt, unsafe.Offsetof(inSlot.closed), now),
			store8(slotAt, closeFlags, flags),
		},
		label("data"),
		unlessData("flow"),
		code{store64(slotAt, unsafe.Offsetof(inSlot.spoke), now)},
		ahead(r1),
		code{
			asm.JNE.Imm(r1, 0, "flow"),
			store64(slotAt, unsafe.Offsetof(inSlot.askedAgain), now),
			load64(r1, slotAt, asked),
			asm.JNE.Imm(r1, 0, "flow"),
			store32(slotAt, unsafe.Offsetof(inSlot.askAck), ack),
			store64(slotAt, asked, now),
		},
	)
}

// followFlow notes the handshake and the first reply of any connection, and makes its client known.
func (a assembler) followFlow() code {
	const flowAt = slotAt
	flowTag, mark, open := unsafe.Offsetof(inFlow.tag), unsafe.Offsetof(inFlow.mark), unsafe.Offsetof(inFlow.open)
	clientTag := unsafe.Offsetof(inClient.tag)
	stamp := func(field uintptr) code {
		return slices.Concat(
			code{load32(r1, flowAt, unsafe.Offsetof(inFlow.entry))},
			a.entry(r1),
			code{asm.FnKtimeGetNs.Call(), store64(entryAt, field, r0)},
		)
	}
	count := func(field uintptr) code {
		return code{asm.Mov.Imm(r1, 1), asm.Add.Imm(entryAt, int32(field)), asm.StoreXAdd(entryAt, r1, asm.Word)}
	}
	return slices.Concat(
		label("flow"),
		a.flow(flowAt),
		tag(r2, flowHash),
		code{
			load32(r1, flowAt, flowTag),
			asm.JNE.Reg(r1, r2, "done"),
			load32(r2, flowAt, mark),
			load32(r1, flowAt, open),
			asm.JNE.Imm(r1, 0, "open"),
		},
		number(r1, tcpSequence),
		code{asm.Sub.Reg32(r1, r2), asm.JGT.Imm(r1, firstWindow, "done")},
		// A reset comes from a scan, or from a client that gave up as long as half a minute ago. Only a sample can tell.
		code{local(r1, tcpFlags, asm.Byte), asm.JSet.Imm(r1, flagRST, "forget")},
		stamp(unsafe.Offsetof(inEntry.completed)),
		number(r1, tcpAck),
		code{store32(flowAt, mark, r1), set32(flowAt, open, 1)},
		a.client(r3, r2),
		code{
			load32(r1, r3, clientTag),
			asm.Xor.Reg(r1, r2),
			asm.JLE.Imm(r1, hadReplies, "done"),
			store32(r3, clientTag, r2),
		},
		count(unsafe.Offsetof(inEntry.newlyCompleted)),
		jump("done"),

		// A FIN alone advances the acknowledgement by one.
		label("open"),
		code{local(r1, tcpFlags, asm.Byte), asm.And.Imm(r1, flagACK), asm.JEq.Imm(r1, 0, "done")},
		number(r1, tcpAck),
		code{asm.Sub.Reg32(r1, r2), asm.Sub.Imm32(r1, 2), asm.JGT.Imm(r1, near, "done")},
		stamp(unsafe.Offsetof(inEntry.replied)),
		a.client(r3, r2),
		code{asm.Or.Imm32(r2, hadReplies), load32(r1, r3, clientTag), asm.JEq.Reg(r1, r2, "forget"), store32(r3, clientTag, r2)},
		count(unsafe.Offsetof(inEntry.newlyReplied)),
		label("forget"),
		code{set32(flowAt, flowTag, 0)},
		jump("done"),
	)
}

// syn begins a flow if the port is watched, and notes that a sampled SYN was repeated.
func (a assembler) syn() code {
	next := unsafe.Offsetof(inSlot.next)
	lookup := code{asm.LoadMapPtr(r1, a.entries.FD()), asm.Mov.Reg(r2, stack), asm.Add.Imm(r2, keyAt), asm.FnMapLookupElem.Call()}
	return slices.Concat(
		label("syn"),
		number(r1, tcpSequence),
		code{
			asm.Add.Imm32(r1, 1),
			asm.StoreMem(stack, savedNext, r1, asm.Word),
			local(r1, tcp, asm.Word),
			asm.StoreMem(stack, savedPorts, r1, asm.Word),
			local(r1, tcpPort, asm.Half),
			asm.StoreImm(stack, keyPort, 0, asm.Word),
			asm.StoreMem(stack, keyPort, r1, asm.Half),
		},
		lookup,
		code{asm.JNE.Imm(r0, 0, "watched"), asm.StoreImm(stack, keyPort, 0, asm.Word)},
		lookup,
		code{asm.JEq.Imm(r0, 0, "done")},
		label("watched"),
		code{load32(r1, r0, 0)},
		a.flow(r3),
		code{store32(r3, unsafe.Offsetof(inFlow.entry), r1)},
		a.entry(r1),
		tag(r2, flowHash),
		code{
			local(r0, savedNext, asm.Word),
			store32(r3, unsafe.Offsetof(inFlow.mark), r0),
			set32(r3, unsafe.Offsetof(inFlow.open), 0),
			store32(r3, unsafe.Offsetof(inFlow.tag), r2),

			load32(r1, slotAt, unsafe.Offsetof(inSlot.tag)),
			asm.JEq.Imm(r1, 0, "sample"),
			asm.JNE.Reg(r1, r2, "done"),
			load64(r1, slotAt, unsafe.Offsetof(inSlot.answered)),
			asm.JNE.Imm(r1, 0, "done"),
			// A client that is told of an old connection on these ports tries again with another number.
			load32(r1, slotAt, next),
			store32(slotAt, next, r0),
			asm.JNE.Reg(r1, r0, "done"),
			asm.FnKtimeGetNs.Call(),
			store64(slotAt, unsafe.Offsetof(inSlot.retried), r0),
		},
		jump("done"),
	)
}

// sample takes a free slot, if the budgets of the port and the client allow. The random gaps keep the sample out of
// step with round robin.
func (a assembler) sample() code {
	const now, clientAt, spacing = r0, r3, asm.R5
	clientDue := unsafe.Offsetof(inClient.due)
	spend := func(class uintptr, name string) code {
		due := unsafe.Offsetof(inEntry.due) + 8*class
		return slices.Concat(
			code{
				a.pointTo(spacing, 0),
				load64(spacing, spacing, unsafe.Offsetof(inMemory.spacing)+8*class),
				load64(r1, entryAt, due),
				asm.JGT.Reg(r1, now, name),
				asm.Mov.Reg(r1, now),
			},
			label(name),
			code{
				// A port may be about four samples ahead of its budget.
				asm.Mov.Reg(r2, r1), asm.Sub.Reg(r2, now), asm.RSh.Imm(r2, 1), asm.JGT.Reg(r2, spacing, "done"),
				asm.Mov.Reg(r2, flowHash), asm.RSh.Imm(r2, tagShift), asm.And.Reg(r2, spacing), asm.Add.Reg(r1, r2),
				store64(entryAt, due, r1),
			},
		)
	}

	c := slices.Concat(
		label("sample"),
		code{asm.FnKtimeGetNs.Call()},
		a.client(clientAt, r2),
		code{load32(r1, clientAt, unsafe.Offsetof(inClient.tag)), asm.Xor.Reg(r1, r2), asm.JLE.Imm(r1, hadReplies, "known")},
		spend(0, "stranger's turn"),
		code{asm.StoreImm(stack, savedStanding, int64(rule.Stranger), asm.Word)},
		jump("take"),

		label("known"),
		code{
			asm.Add.Imm(r1, int32(rule.Known)),
			asm.StoreMem(stack, savedStanding, r1, asm.Word),
			asm.Mov.Reg(r4, now), asm.RSh.Imm(r4, clientClock),
			load32(r1, clientAt, clientDue), asm.Sub.Reg32(r1, r4), asm.JLT.Imm(r1, clientGap, "done"),
		},
		spend(1, "client's turn"),
		code{
			// Up to three quarters of clientGap, so that a client that comes once a second is always sampled.
			asm.Mov.Reg(r1, flowHash), asm.RSh.Imm(r1, 32), asm.And.Imm(r1, clientGap-1), asm.Mul.Imm(r1, 3), asm.RSh.Imm(r1, 2),
			asm.Add.Reg(r1, r4),
			store32(clientAt, clientDue, r1),
		},
		label("take"),
		code{asm.Mov.Imm(r1, 0)},
	)

	for field := unsafe.Offsetof(inSlot.retried); field < unsafe.Offsetof(inSlot.sourcePort); field += 8 {
		c = append(c, store64(slotAt, field, r1))
	}
	for i := range int16(8) {
		c = append(c, local(r1, source+4*i, asm.Word), store32(slotAt, unsafe.Offsetof(inSlot.source)+4*uintptr(i), r1))
	}
	return slices.Concat(
		c,
		code{
			local(r1, savedPorts, asm.Word), store32(slotAt, unsafe.Offsetof(inSlot.sourcePort), r1),
			local(r1, savedNext, asm.Word), store32(slotAt, unsafe.Offsetof(inSlot.next), r1),
			local(r1, savedStanding, asm.Word), store8(slotAt, unsafe.Offsetof(inSlot.standing), r1),
			store64(slotAt, unsafe.Offsetof(inSlot.client), clientHash),
			store64(slotAt, unsafe.Offsetof(inSlot.began), now),
		},
		tag(r2, flowHash),
		code{store32(slotAt, unsafe.Offsetof(inSlot.tag), r2)},
	)
}

// wake gives a sleeping reader a copy of one byte. All other packets are refused, which leaves them as they are.
func (a assembler) wake() code {
	asleep := unsafe.Offsetof(inMemory.asleep)
	return slices.Concat(
		label("wake"),
		code{a.pointTo(r2, 0), load32(r0, r2, asleep), asm.JEq.Imm(r0, 0, "done"), set32(r2, asleep, 0), asm.Mov.Imm(r0, 1), asm.Return()},
		label("done"),
		code{asm.Mov.Imm(r0, 0), asm.Return()},
	)
}
