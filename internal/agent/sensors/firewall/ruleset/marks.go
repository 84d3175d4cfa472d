package ruleset

import (
	"encoding/binary"
	"errors"
	"math"
	"strings"

	"golang.org/x/sys/unix"
)

// Marks are the firewall marks that the rules can set. Unlike a Ruleset, they cover all families and hooks. No condition
// of a rule is looked at.
type Marks struct {
	setters []setter
	partial bool // not all rules were read
}

// A setter gives the bits of mask these values. With the mask 0, it computes the mark.
type setter struct {
	family      uint8
	value, mask uint32
}

// Sets reports whether a rule names mark for the packets of a family, and whether one could set it in any way.
func (m *Marks) Sets(mark uint32, ipv6 bool) (named, possible bool) {
	other := uint8(unix.NFPROTO_IPV6)
	if ipv6 {
		other = unix.NFPROTO_IPV4
	}

	possible = m.partial
	for _, s := range m.setters {
		if s.family != other && mark&s.mask == s.value&s.mask {
			named = named || s.value == mark
			possible = true
		}
	}
	return named, possible
}

// MarksOf returns the marks that rules name and may give p before it reaches IPVS. work is as in a Judgement.
func (r *Ruleset) MarksOf(p Packet) (found []uint32, work int) {
	w := newWalk(p)
	for _, w.base = range r.bases {
		if w.meets(w.base) {
			w.chain(w.base, true, 0)
		}
	}
	return w.marks, w.work
}

// A MarkReader is like a Reader for Marks.
type MarkReader struct{ cached[Marks] }

// Read returns the marks: the same as before, unless there was a transaction since.
func (r *MarkReader) Read() (*Marks, error) { return r.read(r.load) }

func (r *MarkReader) load() (*Marks, error) {
	m, rules := &Marks{}, 0
	err := r.socket.ask(unix.NFT_MSG_GETRULE, unix.NLM_F_DUMP, unix.NFPROTO_UNSPEC, nil, func(family uint8, a attributes) bool {
		if !strings.HasPrefix(a.text(unix.NFTA_RULE_TABLE), ownTables) {
			m.addRule(family, a.get(unix.NFTA_RULE_EXPRESSIONS))
		}
		rules++
		return rules < maxObjects
	})

	m.partial = errors.Is(err, errEnough)
	if err != nil && !m.partial {
		return nil, err
	}
	return m, nil
}

func (m *Marks) addRule(family uint8, expressions attributes) {
	var constant []byte // that the expression before has loaded
	for _, e := range expressions.all() {
		name, data := e.text(unix.NFTA_EXPR_NAME), e.get(unix.NFTA_EXPR_DATA)
		setsMark := name == "meta" && data.number(unix.NFTA_META_KEY) == unix.NFT_META_MARK && data.get(unix.NFTA_META_SREG) != nil
		switch {
		case setsMark && len(constant) == 4:
			m.setters = append(m.setters, setter{family, binary.NativeEndian.Uint32(constant), math.MaxUint32})
		case setsMark, name == "queue": // the program behind a queue can set it
			m.setters = append(m.setters, setter{family: family})
		case name == "target":
			m.addTarget(family, data.text(unix.NFTA_TARGET_NAME), xtInfo(data.get(unix.NFTA_TARGET_INFO)))
		}

		constant = nil
		if name == "immediate" {
			constant = data.value(unix.NFTA_IMMEDIATE_DATA)
		}
	}
}

func (m *Marks) addTarget(family uint8, name string, info xtInfo) {
	switch {
	case name == "MARK" && len(info) >= 8:
		m.setters = append(m.setters, setter{family, info.long(0), info.long(4)})
	case name == "MARK", name == "CONNMARK", name == "HMARK", name == "TPROXY", name == "NFQUEUE", name == "SET", name == "mark":
		m.setters = append(m.setters, setter{family: family})
	}
}
