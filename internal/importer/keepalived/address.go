package keepalived

import (
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// virtualAddress reads an entry of virtual_ipaddress or virtual_ipaddress_excluded.
func (c *converter) virtualAddress(entry *statement, i *instance) {
	entry.Done = true
	r := &c.router
	v := address{at: entry.Line, interfaceName: i.interfaceName, in: i}
	leave := func(kind Kind, format string, args ...any) {
		c.notes.add(kind, entry.Line, "virtual_ipaddress", format, args...)
		entry.MarkAll()
	}
	text, _, _ := strings.Cut(entry.Arg(0), "/")
	a, err := netip.ParseAddr(text)
	if err != nil {
		leave(Ignored, "keepalived ignores %q, because it is not an address", entry.Arg(0))
		return
	}
	if v.prefix, err = netip.ParsePrefix(entry.Arg(0)); err != nil {
		v.prefix = netip.PrefixFrom(a, a.BitLen())
		if text != entry.Arg(0) {
			c.notes.add(Ignored, entry.Line, "virtual_ipaddress", "keepalived reads %q as %s", entry.Arg(0), v.prefix)
		}
	}
	if entry.In == "virtual_ipaddress" {
		if i.family != 0 && i.family != ipvs.FamilyOf(a) {
			leave(Ignored, "keepalived ignores %s, because the instance is %s; only virtual_ipaddress_excluded can mix IPv4 and IPv6", a, i.family)
			return
		}
		i.family = ipvs.FamilyOf(a)
	}
	if err := firstMistake(ipvs.VIP{Prefix: v.prefix}); err != nil {
		leave(Lost, "this cannot be a VIP: %s", strings.Replace(err.Reason, "address "+a.String(), "it", 1))
		return
	}
	if reason := c.addressOptions(entry, &v); reason != "" {
		leave(Ignored, "keepalived ignores %s, because %s", a, reason)
		return
	}
	c.leaveTunnel(&v)
	switch at, twice := r.vipIndex[a]; {
	case !twice:
		r.vipIndex[a] = len(r.vips)
		r.vips = append(r.vips, v)
	case r.vips[at].interfaceName != v.interfaceName:
		leave(Lost, "%s is on %s already; a VIP has one interface", a, r.vips[at].interfaceName)
	default:
		r.repeats = append(r.repeats, v)
		entry.MarkAll()
	}
}

// The usual names of interfaces without ARP.
var (
	fallbackName = lazy.MustCompile(`^(tunl|ip6tnl|sit|gre|ip6gre)0$`) // the kernel makes these, and they have no peer
	tunnelName   = lazy.MustCompile(`^(tunl|ip6tnl|sit|gre|ip6gre)\d+$`)
	routedName   = lazy.MustCompile(`^(lo|dummy\d*)$`)
)

// leaveTunnel deals with a VIP on an interface that cannot announce it. Directors that are real servers too have it on
// a fallback tunnel, which the agent does not need. On the others, it may be the end of a tunnel, or a routing daemon may
// announce it.
func (c *converter) leaveTunnel(v *address) {
	switch own := v.in.interfaceName; {
	case v.interfaceName == own:
	case fallbackName().MatchString(v.interfaceName):
		c.notes.add(Differs, v.at, "dev", "%s cannot announce a move to the neighbours, so %s is on %s, the interface of the instance", v.interfaceName, v.prefix.Addr(), own)
		v.interfaceName = own
	case tunnelName().MatchString(v.interfaceName):
		c.notes.add(Todo, v.at, "dev", "%s stays on the tunnel %s, which cannot announce a move; if neighbours on %s must reach it, remove \"dev %[2]s\" and import again", v.prefix.Addr(), v.interfaceName, own)
	case routedName().MatchString(v.interfaceName):
		c.notes.add(Todo, v.at, "dev", "%s cannot announce a move to the neighbours; unless all clients reach %s by a route, remove \"dev %[1]s\" and import again", v.interfaceName, v.prefix.Addr())
	}
}

// firstMistake returns why a table cannot have these VIPs, or nil.
func firstMistake(list ...ipvs.VIP) *ipvs.FieldError {
	first, _ := errors.AsType[*ipvs.FieldError](ipvs.VIPs{Listed: true, List: list}.Validate())
	return first
}

// optionsWithValue are the words after an address that take a value.
var optionsWithValue = []string{"dev", "brd", "broadcast", "scope", "label", "peer", "preferred_lft"}

// addressOptions reads the words after an address. It returns why keepalived ignores the address, or "".
func (c *converter) addressOptions(entry *statement, v *address) string {
	for i := 1; i <= entry.Count(); i++ {
		word, value := entry.Arg(i), ""
		if slices.Contains(optionsWithValue, word) {
			if i++; i > entry.Count() {
				return word + " has no value"
			}
			value = entry.Arg(i)
		}
		note := func(kind Kind, format string, args ...any) { c.notes.add(kind, entry.Line, word, format, args...) }
		switch word {
		case "dev":
			v.interfaceName = c.interfaceName(entry, i)
		case "label":
			switch err := firstMistake(ipvs.VIP{Prefix: v.prefix, Label: value}); {
			case len(value) > 15:
				return "its label has more than 15 characters"
			case v.prefix.Addr().Is6():
				note(Ignored, "keepalived ignores the label %s, because the address is IPv6", value)
			case err != nil:
				note(Lost, "%s", err.Reason)
			default:
				v.label = value
			}
		case "noprefixroute":
			v.prefix = netip.PrefixFrom(v.prefix.Addr(), v.prefix.Addr().BitLen())
			note(Differs, "the table has the VIP without a prefix length, so the host gets no route to its subnet")
		case "scope":
			if value == "global" {
				c.dropWord(entry.Line, word)
				break
			}
			note(Differs, "a VIP has the scope global, not %s", value)
		case "brd", "broadcast":
			note(Differs, "a VIP has no broadcast address of its own, so %s is left out", value)
		case "preferred_lft":
			note(Differs, "the agent sets the lifetimes of a VIP, so %s is left out", value)
		case "no_track":
			note(Differs, "the agent restores a VIP that is removed, and is ineligible while its interface is down")
		case "use_vmac":
			note(Lost, noVMAC)
		case "peer", "home", "-nodad", "mngtmpaddr", "autojoin":
			note(Lost, "a VIP has no setting %q", strings.TrimSpace(word+" "+value))
		default:
			c.notes.add(Ignored, entry.Line, "virtual_ipaddress", "keepalived does not know %q after an address, and ignores it", word)
		}
	}
	return ""
}
