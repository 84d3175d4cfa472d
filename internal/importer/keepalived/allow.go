package keepalived

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// vipYAML returns the key vip of a director's configuration, or "".
func (c *converter) vipYAML(at line) string {
	var parts, networks, allowed []string
	for _, name := range slices.Sorted(maps.Keys(c.networks)) {
		networks = append(networks, yamlText(name)+": "+yamlText(c.networks[name]))
	}
	main := c.router.main
	if len(networks) > 0 { // of checks, in a file without instances; the key needs an interface
		main = cmp.Or(main, slices.Min(slices.Collect(maps.Values(c.networks))))
	}
	if main != "" {
		parts = append(parts, "interface: "+yamlText(main))
	}
	if len(networks) > 0 {
		parts = append(parts, "networks: {"+strings.Join(networks, ", ")+"}")
	}
	for _, p := range c.allowed(at) {
		allowed = append(allowed, p.String())
	}
	if len(allowed) > 0 {
		parts = append(parts, "allow: "+yamlList(allowed))
	}
	if c.arpLimit > 0 {
		parts = append(parts, fmt.Sprint("arp_limit: ", c.arpLimit))
	}
	if len(parts) == 0 {
		return ""
	}
	return fmt.Sprintf("vip: {%s}\n", strings.Join(parts, ", "))
}

// allowed returns the prefixes for vip.allow. keepalived takes any address, and the file does not say
// which subnets a host has, so they cover all that the table needs.
func (c *converter) allowed(at line) []netip.Prefix {
	var list []netip.Prefix
	single := func(a netip.Addr) { list = append(list, netip.PrefixFrom(a, a.BitLen())) }
	for _, v := range c.router.tableVIPs() {
		list = append(list, v.prefix.Masked())
	}
	var vips []ipvs.VIP
	if c.doc.VIPs != nil {
		vips = slices.Clone(c.doc.VIPs.List)
	}
	for _, g := range c.doc.Groups {
		vips = append(vips, g.Detailed()...)
	}
	for _, v := range vips {
		single(v.Prefix.Addr())
		for _, route := range v.Routes.Items() {
			if to, _, _ := route.Key(v.Prefix.Addr()); route.Via.IsValid() {
				single(route.Via)
			} else {
				list = append(list, to)
			}
		}
	}
	list = merged(list)
	if len(list) > limits.Items {
		c.notes.add(Differs, at, "", "vip.allow has room for %d prefixes, so it covers more addresses than the file has", limits.Items)
	}
	for spare := 1; len(list) > limits.Items; spare++ { // the number of bits that every prefix leaves open
		for i, p := range list {
			list[i] = netip.PrefixFrom(p.Addr(), max(min(p.Bits(), p.Addr().BitLen()-spare), 1)).Masked()
		}
		list = merged(list)
	}
	return list
}

// merged returns the fewest prefixes that cover the same addresses as list, in order.
func merged(list []netip.Prefix) (result []netip.Prefix) {
	slices.SortFunc(list, func(a, b netip.Prefix) int {
		return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
	})
	for _, p := range list {
		if n := len(result); n > 0 && result[n-1].Contains(p.Addr()) {
			continue
		}
		for n := len(result); n > 0 && result[n-1].Bits() == p.Bits() && p.Bits() > 0; n-- {
			both := netip.PrefixFrom(p.Addr(), p.Bits()-1).Masked()
			if !both.Contains(result[n-1].Addr()) {
				break
			}
			result, p = result[:n-1], both
		}
		result = append(result, p)
	}
	return result
}
