package ruleset

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"

	"golang.org/x/sys/unix"
)

func passes(*walk) truth { return yes }

// opaque is a condition that is not understood. It may have written to any register.
func opaque(w *walk) truth {
	w.registers = bits{}
	return maybe
}

// bySource notes that the result of s depends on the packet's source.
func bySource(s step) step {
	return func(w *walk) truth {
		w.source.reads = true
		return s(w)
	}
}

// mark gives the packet a mark. value is nil unless it is known.
func (w *walk) mark(value []byte) truth {
	w.Marked = true
	w.source.marked = w.source.marked || w.source.reads
	if value != nil {
		w.marks = append(w.marks, binary.NativeEndian.Uint32(value))
	}
	return yes
}

func marks(w *walk) truth { return w.mark(nil) }

func gives(v verdict) step {
	verdicts := []verdict{v}
	return func(w *walk) truth {
		w.verdicts = verdicts
		return yes
	}
}

var diversion = gives(verdict{code: divert})

// register returns where n bytes of a register begin, or -1 if they do not fit.
func register(number uint32, n int) int {
	at := int(number) * unix.NFT_REG_SIZE
	if number >= unix.NFT_REG32_00 {
		at = unix.NFT_REG_SIZE + int(number-unix.NFT_REG32_00)*unix.NFT_REG32_SIZE
	}
	if number == unix.NFT_REG_VERDICT || n <= 0 || at+n > len(bits{}.value) {
		return -1
	}
	return at
}

// load writes a value to a register, which the kernel pads with zeros.
func (w *walk) load(at int, value ...byte) truth {
	w.registers.put(at+(len(value)-1)&^3, 0, 0, 0, 0)
	w.registers.put(at, value...)
	return yes
}

func (w *walk) loadNumber(at int, n uint32) truth {
	var b [4]byte
	binary.NativeEndian.PutUint32(b[:], n)
	return w.load(at, b[:]...)
}

// forget makes the registers from at unknown. Values are loaded from left to right, so the length does not matter.
func (w *walk) forget(at int) truth {
	clear(w.registers.value[at:])
	clear(w.registers.known[at:])
	return yes
}

// expression translates one expression of a rule in t. What it does not know may do anything to the packet.
func (l *loader) expression(t *table, name string, a attributes) (s step) {
	switch name {
	case "counter", "log", "last":
		return passes
	case "limit", "quota", "connlimit", "exthdr", "numgen", "hash", "socket", "osf", "rt", "xfrm", "byteorder":
		return opaque
	case "dynset":
		if a.get(unix.NFTA_DYNSET_EXPR).text(unix.NFTA_EXPR_NAME) == "counter" && a.number(unix.NFTA_DYNSET_FLAGS) == 0 {
			return passes
		}
		return opaque
	case "notrack":
		return notrack
	case "reject":
		return gives(verdict{code: drop})
	case "nat":
		return nat(a.number(unix.NFTA_NAT_REG_ADDR_MIN), a.number(unix.NFTA_NAT_REG_PROTO_MIN))
	case "redir":
		return nat(0, a.number(unix.NFTA_REDIR_REG_PROTO_MIN))
	case "match":
		t.xtables = true
		match := a.text(unix.NFTA_MATCH_NAME)
		s = xtMatch(match, a.number(unix.NFTA_MATCH_REV), a.get(unix.NFTA_MATCH_INFO))
		if slices.Contains(sourceMatches, match) {
			return bySource(s)
		}
	case "target":
		t.xtables = true
		return xtTarget(a.text(unix.NFTA_TARGET_NAME), a.get(unix.NFTA_TARGET_INFO))
	case "objref":
		s = map[uint32]step{unix.NFT_OBJECT_COUNTER: passes, unix.NFT_OBJECT_CT_HELPER: passes, unix.NFT_OBJECT_QUOTA: opaque, unix.NFT_OBJECT_LIMIT: opaque}[a.number(unix.NFTA_OBJREF_IMM_TYPE)]
	case "immediate":
		data := a.get(unix.NFTA_IMMEDIATE_DATA)
		if v := data.get(unix.NFTA_DATA_VERDICT); v != nil {
			return gives(l.verdict(t, v))
		}
		value := data.get(unix.NFTA_DATA_VALUE)
		if at := register(a.number(unix.NFTA_IMMEDIATE_DREG), len(value)); at >= 0 {
			s = func(w *walk) truth { return w.load(at, value...) }
		}
	case "payload":
		s = payload(a)
	case "meta":
		s = meta(a)
	case "ct":
		s = conntrack(a)
	case "fib":
		s = fib(a)
	case "bitwise":
		s = bitwise(a)
	case "cmp":
		s = compare(a)
	case "range":
		s = within(a)
	case "lookup":
		s = lookup(a, l.set(t, a.text(unix.NFTA_LOOKUP_SET)))
	}
	if s == nil {
		return diversion
	}
	return s
}

func payload(a attributes) step {
	base, from, n := a.number(unix.NFTA_PAYLOAD_BASE), int(a.number(unix.NFTA_PAYLOAD_OFFSET)), int(a.number(unix.NFTA_PAYLOAD_LEN))
	at := register(a.number(unix.NFTA_PAYLOAD_DREG), n)
	if at < 0 { // it writes to the packet
		return nil
	}
	unknown := base != unix.NFT_PAYLOAD_NETWORK_HEADER && base != unix.NFT_PAYLOAD_TRANSPORT_HEADER || from+n > len(bits{}.value)
	return func(w *walk) truth {
		w.source.reads = w.source.reads || w.readsSource(base, from, n)
		if unknown {
			return w.forget(at)
		}
		header := &w.network
		if base == unix.NFT_PAYLOAD_TRANSPORT_HEADER {
			header = &w.transport
		}
		w.load(at, header.value[from:from+n]...)
		copy(w.registers.known[at:], header.known[from:from+n])
		return yes
	}
}

func meta(a attributes) step {
	key, at := a.number(unix.NFTA_META_KEY), register(a.number(unix.NFTA_META_DREG), 4)
	switch from := register(a.number(unix.NFTA_META_SREG), 4); {
	case from >= 0 && key == unix.NFT_META_MARK:
		return func(w *walk) truth { return w.mark(w.registers.get(from, 4)) }
	case at < 0 && key == unix.NFT_META_MARK:
		return marks
	case at < 0:
		return passes
	}
	return func(w *walk) truth {
		link := w.In
		if key == unix.NFT_META_OIF || key == unix.NFT_META_OIFNAME {
			if link = w.Out; w.base.hook != unix.NF_INET_FORWARD {
				link = Link{}
			}
		}
		switch {
		case key == unix.NFT_META_NFPROTO:
			return w.load(at, w.family())
		case key == unix.NFT_META_PROTOCOL && w.IPv6:
			return w.load(at, 0x86, 0xdd)
		case key == unix.NFT_META_PROTOCOL:
			return w.load(at, 0x08, 0x00)
		case key == unix.NFT_META_L4PROTO && w.Protocol != 0:
			return w.load(at, w.Protocol)
		case key == unix.NFT_META_PKTTYPE:
			return w.load(at, unix.PACKET_HOST)
		case key == unix.NFT_META_MARK && !w.Marked:
			return w.loadNumber(at, 0)
		case key == unix.NFT_META_MARK:
			w.source.reads = w.source.reads || w.source.marked
		case link.Name == "":
		case key == unix.NFT_META_IIF, key == unix.NFT_META_OIF:
			return w.loadNumber(at, uint32(link.Index))
		case (key == unix.NFT_META_IIFNAME || key == unix.NFT_META_OIFNAME) && at+unix.IFNAMSIZ <= len(w.registers.value):
			var name [unix.IFNAMSIZ]byte
			copy(name[:], link.Name)
			return w.load(at, name[:]...)
		}
		return w.forget(at)
	}
}

func conntrack(a attributes) step {
	key, at := a.number(unix.NFTA_CT_KEY), register(a.number(unix.NFTA_CT_DREG), 4)
	if at < 0 { // it writes to the connection
		return opaque
	}
	return func(w *walk) truth {
		w.source.reads = w.source.reads || key == unix.NFT_CT_SRC || key == unix.NFT_CT_SRC_IP || key == unix.NFT_CT_SRC_IP6
		w.forget(at)
		switch state := w.state(); {
		case key == unix.NFT_CT_STATE && state != 0:
			return w.loadNumber(at, uint32(state))
		case key == unix.NFT_CT_STATE:
		case state == Invalid, state == Untracked: // there is no connection to ask
			return no
		case state == 0:
			return maybe
		case key == unix.NFT_CT_STATUS && state == New: // a translated packet counts as diverted
			const translated = 0x30
			const answered = 0x06 // seen-reply and assured
			unset := uint32(translated)
			if w.fromClient() {
				unset |= answered
			}
			binary.NativeEndian.PutUint32(w.registers.known[at:], unset)
		case key == unix.NFT_CT_DIRECTION && state == New && w.fromClient():
			const original = 0
			return w.load(at, original)
		}
		return yes
	}
}

func fib(a attributes) step {
	at := register(a.number(unix.NFTA_FIB_DREG), 4)
	typeOf := map[uint32]func(*walk) uint32{unix.NFTA_FIB_F_DADDR: (*walk).addressType, unix.NFTA_FIB_F_SADDR: (*walk).sourceType}[a.number(unix.NFTA_FIB_FLAGS)]
	if at < 0 || a.number(unix.NFTA_FIB_RESULT) != unix.NFT_FIB_RESULT_ADDRTYPE || typeOf == nil {
		return opaque
	}
	return func(w *walk) truth {
		if kind := typeOf(w); kind != 0 {
			return w.loadNumber(at, kind)
		}
		return w.forget(at)
	}
}

func bitwise(a attributes) step {
	mask, xor := a.value(unix.NFTA_BITWISE_MASK), a.value(unix.NFTA_BITWISE_XOR)
	from, to := register(a.number(unix.NFTA_BITWISE_SREG), len(mask)), register(a.number(unix.NFTA_BITWISE_DREG), len(mask))
	if from < 0 || to < 0 || len(xor) != len(mask) { // such as a shift
		return opaque
	}
	return func(w *walk) truth {
		r := &w.registers
		for i := range mask {
			known := r.known[from+i] | ^mask[i]
			r.value[to+i], r.known[to+i] = (r.value[from+i]&mask[i]^xor[i])&known, known
		}
		return yes
	}
}

func compare(a attributes) step {
	op, value := a.number(unix.NFTA_CMP_OP), a.value(unix.NFTA_CMP_DATA)
	at := register(a.number(unix.NFTA_CMP_SREG), len(value))
	if at < 0 {
		return nil
	}
	holds := func(have []byte) bool {
		order := bytes.Compare(have, value)
		return op == unix.NFT_CMP_LT && order < 0 || op == unix.NFT_CMP_LTE && order <= 0 ||
			op == unix.NFT_CMP_GT && order > 0 || op == unix.NFT_CMP_GTE && order >= 0
	}
	return func(w *walk) truth {
		if op == unix.NFT_CMP_EQ || op == unix.NFT_CMP_NEQ {
			return w.registers.equals(at, value).invertedIf(op == unix.NFT_CMP_NEQ)
		}
		least, greatest := w.registers.bounds(at, len(value))
		if holds(least) != holds(greatest) {
			return maybe
		}
		return is(holds(least))
	}
}

func within(a attributes) step {
	low, high := a.value(unix.NFTA_RANGE_FROM_DATA), a.value(unix.NFTA_RANGE_TO_DATA)
	at, inverted := register(a.number(unix.NFTA_RANGE_SREG), len(low)), a.number(unix.NFTA_RANGE_OP) == unix.NFT_RANGE_NEQ
	if at < 0 {
		return nil
	}
	return func(w *walk) truth { return w.registers.between(at, low, high).invertedIf(inverted) }
}

func lookup(a attributes, s *set) step {
	n := max(1, s.keyLen)
	if len(s.elements) > 0 {
		n = len(s.elements[0].key)
	}
	at, inverted := register(a.number(unix.NFTA_LOOKUP_SREG), n), a.number(unix.NFTA_LOOKUP_FLAGS)&unix.NFT_LOOKUP_F_INV != 0
	maps := a.get(unix.NFTA_LOOKUP_DREG) != nil
	decides := maps && a.number(unix.NFTA_LOOKUP_DREG) == unix.NFT_REG_VERDICT
	switch {
	case decides && (!s.known || at < 0):
		return nil
	case at < 0:
		return opaque
	}
	return func(w *walk) truth {
		found := no
		switch canAsk := w.socket != nil && s.keyLen > 0 && !decides; {
		case canAsk && w.registers.get(at, n) != nil:
			found = s.has(w.socket, w.registers.get(at, n))
		case !s.known:
			return opaque(w)
		default:
			s.find(w, at, n, func(e element, t truth) {
				if found = max(found, t); decides {
					w.verdicts = append(w.verdicts, e.verdict)
				}
			})
		}
		if maps {
			w.registers = bits{}
		}
		return found.invertedIf(inverted)
	}
}

// find calls hit for each element that may match the n bytes in a register.
func (s *set) find(w *walk, at, n int, hit func(element, truth)) {
	lastUpTo := func(key []byte) int {
		return sort.Search(len(s.elements), func(i int) bool { return bytes.Compare(s.elements[i].key, key) > 0 }) - 1
	}
	least, greatest := w.registers.bounds(at, n)
	first, last := lastUpTo(least), lastUpTo(greatest)
	w.work += last - first
	for _, e := range s.elements[max(first, 0) : last+1] {
		t := maybe
		if !s.interval {
			t = w.registers.equals(at, e.key)
		} else if first == last { // one interval has all possible values
			t = yes
		}
		if !e.end && t != no {
			hit(e, t)
		}
	}
}
