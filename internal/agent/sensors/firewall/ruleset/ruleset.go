// Package ruleset reads the host's nftables rules, those of iptables-nft too, and says what they do with a
// hypothetical packet: accept it, drop it, or something that cannot be told. It never changes a rule.
//
// Whatever is unknown, about the packet or about a rule, may go either way. A packet counts as dropped only if every
// way ends in a drop. Only the hooks prerouting, input and forward of the families ip, ip6 and inet are looked at.
package ruleset

import (
	"slices"

	"golang.org/x/sys/unix"
)

// A Ruleset is what the kernel had at one time. It is immutable. The zero value accepts everything.
type Ruleset struct {
	bases  []*chain // by hook, then by priority
	tables []string
	// ingress has the chains of devices. Only Singled looks at them, and takes them for those of every device.
	ingress []*chain
}

// HasTable reports whether there is a table of that name.
func (r *Ruleset) HasTable(name string) bool { return slices.Contains(r.tables, name) }

// Empty reports whether no chain looks at packets.
func (r *Ruleset) Empty() bool { return len(r.bases) == 0 }

type table struct {
	family  uint8
	name    string
	chains  map[string]*chain
	sets    map[string]*set
	xtables bool
}

var familyNames = map[uint8]string{
	unix.NFPROTO_INET: "inet", unix.NFPROTO_IPV4: "ip", unix.NFPROTO_IPV6: "ip6", unix.NFPROTO_NETDEV: "netdev",
}

// sees reports whether t gets the packets of a family.
func (t *table) sees(family uint8) bool {
	return t.family == family || t.family == unix.NFPROTO_INET || t.family == unix.NFPROTO_NETDEV
}

type chain struct {
	table    *table
	name     string
	rules    []rule
	complete bool // false: more rules may follow

	// Of a base chain.
	hook     uint32
	priority int32
	nat      bool // it sees only the first packet of a tracked connection
	drops    bool // its policy
}

type rule struct {
	handle uint64
	steps  []step
	to     *chain // of its jump or goto, if any
}

// A step is one expression of a rule. It says whether the rule goes on.
type step func(*walk) truth

type verdict struct {
	code int32
	to   *chain // of a jump or a goto
}

// The verdicts that package unix lacks.
const (
	drop   = 0
	accept = 1
	divert = 100 // not the kernel's: the packet is rewritten, or leaves its usual way
	// translate is divert by NAT.
	translate = 101
)

type set struct {
	elements []element // sorted
	interval bool
	known    bool // false: it is too large, packets change it, or its form is not understood

	// For questions to the kernel.
	family uint8
	name   attributes
	keyLen int // 0: it is constant, or unknown
}

type element struct {
	key     []byte
	end     bool // of an interval, which excludes key
	verdict verdict
}

// A truth has three values, in an order in which min is "and", and max is "or".
type truth uint8

const (
	no truth = iota
	maybe
	yes
)

func is(b bool) truth {
	if b {
		return yes
	}
	return no
}

func (t truth) invertedIf(b bool) truth {
	if b {
		return yes - t
	}
	return t
}
