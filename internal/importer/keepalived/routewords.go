package keepalived

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Words that keepalived knows in a route or a rule, and for which the table has no key.
var (
	routeOptions = strings.Fields(`as from tos dsfield encap expires mtu hoplimit advmss rtt rttvar reordering window cwnd
		ssthresh realms rto_min initcwnd initrwnd features quickack congctl pref ttl-propagate fastopen_no_cookie vrf or nexthop
		local broadcast brd anycast multicast blackhole unreachable prohibit throw nat xresolve`)
	ruleOptions = strings.Fields(`not tos dsfield realms suppress_prefixlength sup_pl suppress_ifgroup sup_group dev iif oif
		tunnel-id uidrange l3mdev ipproto sport dport type goto nop blackhole unreachable prohibit`)
)

// routeWords reads a line of virtual_routes or virtual_rules, as keepalived does. It stops at the first word
// that rules out the line.
type routeWords struct {
	rest   []string
	family int // 4 or 6; 0: not known yet

	untracked bool   // no_track
	protocol  string // "": keepalived's own
	skipped   string // the word after inet or inet6

	kind    Kind   // of the problem
	problem string // why the line is not converted; "": it is
}

func (w *routeWords) more() bool { return len(w.rest) > 0 && w.problem == "" }

func (w *routeWords) next() (word string) {
	if len(w.rest) == 0 {
		w.fail(Ignored, "its last word needs a value")
		return ""
	}
	word, w.rest = w.rest[0], w.rest[1:]
	return word
}

// fail records the first problem: Ignored if keepalived has it too, otherwise Lost.
func (w *routeWords) fail(kind Kind, format string, args ...any) {
	if w.problem == "" {
		w.kind, w.problem = kind, fmt.Sprintf(format, args...)
	}
}

// setFamily takes 0 for a word like default, which keepalived accepts only before the first address.
func (w *routeWords) setFamily(family int, word string) {
	switch {
	case w.family == 0:
		w.family = family
	case family == 0:
		w.fail(Ignored, "it takes %q after an address for another address family", word)
	case family != w.family:
		w.fail(Ignored, "it mixes IPv4 and IPv6")
	}
}

func familyOf(a netip.Addr) int {
	if a.Is4() {
		return 4
	}
	return 6
}

func (w *routeWords) address(word string) netip.Addr {
	a, err := netip.ParseAddr(word)
	if err != nil || a.Zone() != "" {
		w.fail(Ignored, "%q is neither a keyword nor an address", word)
		return netip.Addr{}
	}
	w.setFamily(familyOf(a), word)
	return a
}

// subnet returns the zero value for all addresses.
func (w *routeWords) subnet(word string) netip.Prefix {
	switch word {
	case "default", "any", "all":
		w.setFamily(0, word)
		return netip.Prefix{}
	case "default6":
		w.setFamily(6, word)
		return netip.Prefix{}
	}
	host, length, hasLength := strings.Cut(word, "/")
	a := w.address(host)
	bits, err := strconv.ParseUint(length, 10, 8)
	switch {
	case !hasLength:
		return netip.PrefixFrom(a, a.BitLen())
	case err != nil || int(bits) > a.BitLen():
		w.fail(Lost, "%q has no valid prefix length", word)
	}
	return netip.PrefixFrom(a, int(bits))
}

// subnetText returns p as the table has it, or all if p stands for all addresses.
func subnetText(p netip.Prefix, all string) string {
	switch {
	case p.Bits() <= 0:
		return all
	case p.IsSingleIP():
		return p.Addr().String()
	}
	return p.Masked().String()
}

// number takes base 0 for a number that may be octal or hexadecimal, as in C.
func (w *routeWords) number(word string, base int) uint32 {
	n, err := strconv.ParseUint(word, base, 32)
	if err != nil || strings.ContainsAny(word, "_oO") {
		w.fail(Ignored, "%q is not a number from 0 to %d", word, uint32(math.MaxUint32))
	}
	return uint32(n)
}

func (w *routeWords) table() uint32 {
	word := w.next()
	if n, known := map[string]uint32{"default": 253, "main": ipvs.MainTable, "local": 255}[word]; known {
		return n
	}
	if word != "" && (word[0] < '0' || word[0] > '9') {
		w.fail(Lost, "the number of table %q is in the host's rt_tables; write that number in the file, and import it again", word)
	}
	return w.number(word, 0)
}

// common reads a word that routes and rules have, and reports whether word is one.
func (w *routeWords) common(word string) bool {
	switch word {
	case "inet", "inet6":
		w.setFamily(map[string]int{"inet": 4, "inet6": 6}[word], word)
		if w.more() {
			w.skipped = w.next()
		}
	case "no_track":
		w.untracked = true
	case "protocol":
		w.protocol = w.next()
	default:
		return false
	}
	return true
}

func (w *routeWords) finish() {
	w.family = cmp.Or(w.family, 4)
	if w.untracked && w.protocol != "" {
		w.fail(Lost, "the agent's routes and rules have protocol 164, not %s", w.protocol)
	}
}

// A virtualRoute is a line of virtual_routes.
type virtualRoute struct {
	ipvs.Route
	to     netip.Prefix // zero: default
	device string       // "": the kernel chooses
	order  string       // add, append or prepend; "": not given
	onLink bool
}

func (w *routeWords) route() (r virtualRoute) {
	scope := "global"
	for w.more() {
		switch word := w.next(); word {
		case "src":
			r.Source = w.address(w.next())
		case "via", "gw":
			if word = w.next(); word == "inet" || word == "inet6" {
				w.setFamily(map[string]int{"inet": 4, "inet6": 6}[word], word)
				word = w.next()
			}
			r.Via = w.address(word)
		case "dev", "oif":
			r.device = w.next()
		case "table":
			if r.Table = w.table(); r.Table == ipvs.MainTable {
				r.Table = 0
			}
		case "metric", "priority", "preference":
			r.Metric = w.number(w.next(), 10)
		case "scope":
			scope = w.next()
		case "onlink":
			r.onLink = true
		case "add", "append", "prepend":
			r.order = word
		default:
			if slices.Contains(routeOptions, word) {
				w.fail(Lost, "a route of a VIP has one next hop and no options, so it cannot have %s", word)
			} else if !w.common(word) {
				if word == "to" || word == "unicast" {
					word = w.next()
				}
				r.to = w.subnet(word)
				r.To = subnetText(r.to, "default")
			}
		}
	}
	w.finish()
	if r.Via.IsUnspecified() { // the kernel takes that for no next hop
		r.Via = netip.Addr{}
	}
	switch onLink := scope == "link" || scope == "253"; {
	case r.To == "":
		w.fail(Ignored, "it has no destination")
	case w.family == 4 && r.to != r.to.Masked():
		w.fail(Ignored, "the kernel refuses %s, which is not a subnet; did you mean %s?", r.to, r.to.Masked())
	case !r.Via.IsValid() && r.device == "":
		w.fail(Ignored, "the kernel refuses a route without via and dev")
	case !slices.Contains([]string{"global", "universe", "0"}, scope) && (!onLink || r.Via.IsValid()):
		w.fail(Lost, "a route of a VIP cannot have scope %s", scope)
	}
	return r
}

// rule leaves Priority 0 if the line has none.
func (w *routeWords) rule() (r ipvs.Rule) {
	for w.more() {
		switch word := w.next(); word {
		case "from":
			r.From = subnetText(w.subnet(w.next()), "")
		case "to":
			r.To = subnetText(w.subnet(w.next()), "")
		case "table", "lookup":
			if r.Table != 0 {
				w.fail(Ignored, "it has two tables")
			}
			r.Table = w.table()
		case "preference", "order", "priority":
			if r.Priority = w.number(w.next(), 0); r.Priority == 0 {
				w.fail(Lost, "a rule of a VIP cannot have priority 0")
			}
		case "fwmark":
			mark, mask, masked := strings.Cut(w.next(), "/")
			if r.FWMark = w.number(mark, 0); masked && w.number(mask, 0) != math.MaxUint32 || r.FWMark == 0 {
				w.fail(Lost, "a rule of a VIP needs a whole fwmark other than 0, without a mask")
			}
		default:
			if slices.Contains(ruleOptions, word) {
				w.fail(Lost, "a rule of a VIP selects a table by from, to and fwmark, so it cannot have %s", word)
			} else if !w.common(word) {
				w.fail(Ignored, "it does not know %q in a rule", word)
			}
		}
	}
	w.finish()
	if r.Table == 0 {
		w.fail(Ignored, "it has no table")
	}
	if r.From == "" && r.To == "" && r.FWMark == 0 {
		r.From = "all"
	}
	return r
}
