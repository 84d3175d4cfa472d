package keepalived

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// groupKeys returns the keys of the services in a virtual_server_group, without their protocol.
func (c *converter) groupKeys(group *statement) (keys []ipvs.ServiceKey) {
	for _, entry := range group.Body {
		entry.Done = true
		if c.expanded > ipvs.MaxDestinations {
			c.notes.Omit(group.Line, "virtual_server_group", "the group is left out, because the groups have more than %d addresses in all", ipvs.MaxDestinations)
			group.MarkAll()
			return nil
		}
		found, reason := entryKeys(entry)
		c.expanded += len(found)
		if reason != "" {
			c.notes.add(Ignored, entry.Line, "virtual_server_group", "keepalived ignores this entry, because %s", reason)
			entry.MarkAll()
		} else if unread := entry.Unread(); len(unread) > 0 {
			c.notes.add(Ignored, entry.Line, "virtual_server_group", "keepalived ignores %q at the end of the line", strings.Join(unread, " "))
			entry.MarkAll()
		}
		if len(keys)+len(found) > ipvs.MaxServices {
			c.notes.Omit(entry.Line, "virtual_server_group", "the group has more services than the limit of %d", ipvs.MaxServices)
			group.MarkAll()
			return keys
		}
		if len(found) > 0 && found[0].FWMark != 0 {
			c.notes.add(Todo, entry.Line, "virtual_server_group", needsMark, found[0].FWMark)
		}
		keys = append(keys, found...)
	}
	has := func(family ipvs.Family) bool {
		return slices.ContainsFunc(keys, func(k ipvs.ServiceKey) bool { return k.Family == family })
	}
	if has(0) && has(ipvs.IPv4) && has(ipvs.IPv6) {
		c.notes.add(Ignored, group.Line, "virtual_server_group", "keepalived ignores this group, because it has both IPv4 and IPv6, and a fwmark that names neither")
		return nil
	}
	return keys
}

// noteSharedPersistence notes the loss of a group's common persistence. With nftables_ipvs, keepalived makes one service
// for each address family of a group without marks.
func (c *converter) noteSharedPersistence(v *virtual) {
	if !c.marksGroups || v.service.Persistence.Timeout == 0 {
		return
	}
	count := map[ipvs.Family]int{}
	for _, k := range v.keys {
		if k.FWMark != 0 {
			return
		}
		count[k.Family]++
	}
	if max(count[ipvs.IPv4], count[ipvs.IPv6]) > 1 {
		c.notes.add(Lost, v.Line, "persistence_timeout", "with nftables_ipvs, the whole group has one persistence. Here each service has its own, so a client may reach two servers. "+
			"Join the ports of one address in a port list, such as tcp://ADDRESS:80,443; for several addresses, use a fwmark service")
	}
}

// dropGroupGranularity removes a netmask that keepalived reads, but does not give to the kernel.
func (c *converter) dropGroupGranularity(v *virtual) {
	p := &v.service.Persistence
	ignored := p.Netmask.IsValid() && !c.marksGroups || p.Prefix != 0
	if v.Arg(1) != "group" || !ignored {
		return
	}

	c.notes.add(Ignored, v.Line, "persistence_granularity", "keepalived ignores it for a virtual_server_group, so each address counts as one client, here too")
	p.Prefix = 0
	if !c.marksGroups {
		p.Netmask = netip.Addr{}
	}
}

// entryKeys returns the keys of one entry: "fwmark N [FAMILY]", or "ADDRESSES [PORT]", or the reason
// why the entry is not valid.
func entryKeys(entry *statement) ([]ipvs.ServiceKey, string) {
	argument := entry.Arg(1)
	if entry.Arg(0) == "fwmark" {
		mark, err := strconv.ParseUint(argument, 10, 32)
		if err != nil || mark == 0 {
			return nil, strconv.Quote(argument) + " is not a firewall mark"
		}
		k := ipvs.ServiceKey{FWMark: uint32(mark)}
		if entry.Count() > 1 {
			k.Family = map[string]ipvs.Family{"inet": ipvs.IPv4, "inet6": ipvs.IPv6}[entry.Arg(2)]
			if k.Family == 0 {
				return nil, strconv.Quote(entry.Arg(2)) + " is not inet or inet6"
			}
		}
		return []ipvs.ServiceKey{k}, ""
	}
	first, ok := hostPort(entry.Arg(0), argument)
	if !ok {
		return nil, strconv.Quote(strings.Join(entry.Fields(), " ")) + " is not an address and a port"
	}
	last, ok := lastOf(entry.Arg(0), first.Addr())
	if !ok || last.Less(first.Addr()) {
		return nil, strconv.Quote(entry.Arg(0)) + " is not a range of addresses"
	}
	var keys []ipvs.ServiceKey
	for a := first.Addr(); ; a = a.Next() {
		keys = append(keys, ipvs.ServiceAt(0, netip.AddrPortFrom(a, first.Port())))
		if a == last || len(keys) > ipvs.MaxServices {
			return keys, ""
		}
	}
}

// lastOf returns the last address of FIRST, FIRST-LAST, FIRST-NUMBER or FIRST/LENGTH. NUMBER replaces
// the last byte of an IPv4 address, or the last 16 bits of an IPv6 address.
func lastOf(text string, first netip.Addr) (netip.Addr, bool) {
	if _, length, ok := strings.Cut(text, "/"); ok {
		bits, err := strconv.Atoi(length)
		if err != nil || bits < 1 || bits > first.BitLen() {
			return first, false
		}
		p := netip.PrefixFrom(first, bits)
		b := p.Masked().Addr().AsSlice()
		for i := bits; i < first.BitLen(); i++ {
			b[i/8] |= 0x80 >> (i % 8)
		}
		last, _ := netip.AddrFromSlice(b)
		return last, p.Masked().Addr() == first
	}
	_, end, ok := strings.Cut(text, "-")
	if !ok {
		return first, true
	}
	if last, err := netip.ParseAddr(end); err == nil {
		return last, last.BitLen() == first.BitLen() && last.Zone() == ""
	}
	b := first.AsSlice()
	if first.Is4() {
		n, err := strconv.ParseUint(end, 10, 8)
		b[3] = byte(n)
		last, _ := netip.AddrFromSlice(b)
		return last, err == nil
	}
	n, err := strconv.ParseUint(end, 16, 16)
	b[14], b[15] = byte(n>>8), byte(n)
	last, _ := netip.AddrFromSlice(b)
	return last, err == nil
}
