package ruleset

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

// A Translation is a rule with DNAT or REDIRECT.
type Translation struct {
	Place Place
	To    netip.Addr // the zero value: unchanged, or unknown
	Port  uint16     // 0: unchanged, or unknown
}

// Translations returns the rules that may give the first packet of a connection another destination. work is as in a
// Judgement.
func (r *Ruleset) Translations(p Packet) (found []Translation, work int) {
	w := newWalk(p)
	for _, w.base = range r.bases {
		if w.base.hook == unix.NF_INET_PRE_ROUTING && w.meets(w.base) { // another type of chain may exempt it from NAT
			w.chain(w.base, true, 0)
		}
	}
	return w.translations, w.work
}

var translation = gives(verdict{code: translate})

// translateTo ends a rule with a new destination. address and port may be nil.
func (w *walk) translateTo(address, port []byte) truth {
	w.target = Translation{}
	if a, _ := netip.AddrFromSlice(address); !a.IsUnspecified() {
		w.target.To = a
	}
	if port != nil {
		w.target.Port = binary.BigEndian.Uint16(port)
	}
	return translation(w)
}

func (p Packet) addressLen() int {
	if p.IPv6 {
		return 16
	}
	return 4
}

// nat is the expression of nftables, with the numbers of its registers. 0 means none.
func nat(address, port uint32) step {
	return func(w *walk) truth {
		value := func(number uint32, n int) []byte {
			if at := register(number, n); at >= 0 {
				return w.registers.get(at, n)
			}
			return nil
		}
		return w.translateTo(value(address, w.addressLen()), value(port, 2))
	}
}

// nat is the target of iptables.
func (x xtInfo) nat(w *walk) truth {
	const natRange, ipv4MultiRange = 40, 20 // bytes
	switch {
	case len(x) >= natRange:
		return w.translateTo(x[4:][:w.addressLen()], x[36:])
	case len(x) >= ipv4MultiRange:
		return w.translateTo(x[8:12], x[16:])
	}
	return diversion(w)
}
