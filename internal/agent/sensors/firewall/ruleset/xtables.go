package ruleset

import (
	"encoding/binary"
)

// iptables-nft passes its extensions as the structs of linux/netfilter/xt_*.h.
type xtInfo []byte

func (x xtInfo) short(at int) uint16 { return binary.NativeEndian.Uint16(x[at:]) }
func (x xtInfo) long(at int) uint32  { return binary.NativeEndian.Uint32(x[at:]) }

// xtMatch translates a match of iptables.
func xtMatch(name string, revision uint32, info []byte) step {
	switch x := xtInfo(info); {
	case name == "comment", name == "nfacct", name == "recent" && len(x) >= 10 && x[8] == 2 && x[9] == 0: // --set: they only take notes
		return passes
	case name == "tcp" && len(x) >= 12 && x[8] == 0: // without --tcp-option
		return func(w *walk) truth {
			flags := is(w.Flags&x[9] == x[10]).invertedIf(x[11]&4 != 0)
			if w.Protocol == 0 {
				flags = maybe
			}
			return min(x.ports(w, x[11]), flags)
		}
	case name == "udp" && len(x) >= 9:
		return func(w *walk) truth { return x.ports(w, x[8]) }
	case name == "multiport" && revision == 1 && len(x) >= 48 && x[1] <= 15:
		return x.multiport
	case name == "conntrack" && revision >= 2 && len(x) >= 152:
		return x.conntrack
	case name == "state" && len(x) >= 4:
		return func(w *walk) truth {
			if w.state() == 0 {
				return maybe
			}
			return is(x.long(0)&uint32(w.state()) != 0)
		}
	case name == "addrtype" && revision == 1 && len(x) >= 8 && x.short(0) == 0 && x.long(4)&^2 == 0: // only --dst-type
		return func(w *walk) truth { return typeIn(w.addressType(), x.short(2)).invertedIf(x.long(4) != 0) }
	case name == "addrtype" && revision == 1 && len(x) >= 8 && x.short(2) == 0 && x.long(4)&^1 == 0: // only --src-type
		return func(w *walk) truth { return typeIn(w.sourceType(), x.short(0)).invertedIf(x.long(4) != 0) }
	case name == "iprange" && revision == 1 && len(x) >= 65 && x[64]&^0x10 == 1: // only --src-range
		return func(w *walk) truth {
			n := w.addressLen()
			return w.network.between(w.sourceOffset(), x[:n], x[16:][:n]).invertedIf(x[64]&0x10 != 0)
		}
	case name == "mark" && revision == 1 && len(x) >= 9:
		return func(w *walk) truth {
			if w.Marked {
				w.source.reads = w.source.reads || w.source.marked
				return maybe
			}
			return is(x.long(0) == 0).invertedIf(x[8] != 0)
		}
	}
	return opaque
}

// typeIn says whether a mask has a type of address, RTN_*. 0 is an unknown type.
func typeIn(kind uint32, mask uint16) truth {
	if kind == 0 {
		return maybe
	}
	return is(mask&(1<<kind) != 0)
}

func portIn(port, low, high uint16) truth {
	if port == 0 && (low > 0 || high < 0xffff) {
		return maybe
	}
	return is(low <= port && port <= high)
}

func (x xtInfo) ports(w *walk, inverted byte) truth {
	return min(portIn(w.FromPort, x.short(0), x.short(2)).invertedIf(inverted&1 != 0), portIn(w.ToPort, x.short(4), x.short(6)).invertedIf(inverted&2 != 0))
}

func (x xtInfo) multiport(w *walk) truth {
	const source, destination = 0, 1
	found := no
	for i := 0; i < int(x[1]); i++ {
		low := x.short(2 + 2*i)
		if x[32+i] != 0 { // a range
			i++
		}
		high := x.short(2 + 2*i)
		if x[0] != destination {
			found = max(found, portIn(w.FromPort, low, high))
		}
		if x[0] != source {
			found = max(found, portIn(w.ToPort, low, high))
		}
	}
	return found.invertedIf(x[47] != 0)
}

func (x xtInfo) conntrack(w *walk) truth {
	const byState, alias, translated, untracked = 1, 1 << 13, 3 << 6, 1 << 8
	asks, inverted, states := x.short(146)&^alias, x.short(148), x.short(150)
	bit := uint16(w.state())
	if w.state() == Untracked {
		bit = untracked
	}
	if asks&byState == 0 || bit == 0 || states&bit == 0 && states&translated != 0 && w.state() == Established {
		return maybe
	}
	t := is(states&bit != 0).invertedIf(inverted&byState != 0)
	if asks != byState {
		return min(t, maybe)
	}
	return t
}

// xtTarget translates a target of iptables.
func xtTarget(name string, info []byte) step {
	switch name {
	case "REJECT":
		return gives(verdict{code: drop})
	case "LOG", "NFLOG", "TRACE", "AUDIT", "TCPMSS", "CHECKSUM", "CLASSIFY", "DSCP", "TOS", "SET", "RATEEST", "IDLETIMER", "LED":
		return passes
	case "MARK":
		if len(info) >= 4 {
			return func(w *walk) truth { return w.mark(info[:4]) }
		}
		return marks
	case "CONNMARK", "HMARK":
		return marks
	case "DNAT", "REDIRECT":
		return xtInfo(info).nat
	case "NOTRACK":
		return notrack
	case "CT":
		if len(info) >= 2 && xtInfo(info).short(0)&3 != 0 {
			return notrack
		}
		return passes
	}
	return diversion
}
