package ipvs

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
)

const (
	// MaxRoutes limits the routes and rules of all VIPs together.
	MaxRoutes = 1024
	// MainTable is the number of the main routing table.
	MainTable = 254
	// DefaultPriority puts a Rule before the kernel's rule for the main table, which has 32766.
	DefaultPriority = 32000

	localTable = 255
)

// Route is a route through the interface of a VIP. A host has it while it has the VIP.
type Route struct {
	To     string     `json:"to"`               // "default", an address or a subnet
	Via    netip.Addr `json:"via,omitzero"`     // the next hop; zero = To is on the link
	Metric uint32     `json:"metric,omitempty"` // 0 = the kernel's default
	Table  uint32     `json:"table,omitempty"`  // 0 = MainTable
	Source netip.Addr `json:"source,omitzero"`  // a VIP, for packets without a source address; zero = the kernel chooses
}

// Rule is a policy routing rule. A host has it while it has the rule's VIP.
type Rule struct {
	From     string `json:"from,omitempty"`     // "all", an address or a subnet; empty = all
	To       string `json:"to,omitempty"`       // like From
	FWMark   uint32 `json:"fwmark,omitempty"`   // 0 = any
	Table    uint32 `json:"table"`              // for the packets that match
	Priority uint32 `json:"priority,omitempty"` // 0 = DefaultPriority
}

// Key returns what identifies a valid route of vip in a kernel, with the defaults filled in.
func (r Route) Key(vip netip.Addr) (to netip.Prefix, table, metric uint32) {
	to, _ = parseSubnet(r.To, vip)
	if r.Metric == 0 && vip.Is6() {
		r.Metric = 1024 // IP6_RT_PRIO_USER
	}
	return to, cmp.Or(r.Table, MainTable), r.Metric
}

// Key returns the subnets and the priority of a valid rule of vip, with the defaults filled in.
func (r Rule) Key(vip netip.Addr) (from, to netip.Prefix, priority uint32) {
	from, _ = parseSubnet(r.From, vip)
	to, _ = parseSubnet(r.To, vip)
	return from, to, cmp.Or(r.Priority, DefaultPriority)
}

// parseSubnet reads a subnet in the family of vip.
func parseSubnet(s string, vip netip.Addr) (netip.Prefix, error) {
	if s == "" || s == "default" || s == "all" {
		return vip.Prefix(0)
	}
	p, err := ParsePrefix(s)
	switch {
	case err != nil:
		return p, err
	case p != p.Masked():
		return p, fmt.Errorf("%s is not a subnet: write %s for the subnet, or %s for the address", p, p.Masked(), p.Addr())
	}
	return p, checkFamilyOf(vip, p.Addr())
}

func checkFamilyOf(vip, a netip.Addr) error {
	if a.Is4() != vip.Is4() || a.Is4In6() {
		return fmt.Errorf("%s is not in the address family of the VIP %s", a, vip)
	}
	return nil
}

func checkRoutingTable(table uint32) error {
	if table == localTable {
		return errors.New("table 255 holds the kernel's local routes: choose another")
	}
	return nil
}

func checkNextHop(via netip.Addr, v VIP, vips map[netip.Addr]string) error {
	if err := cmp.Or(CheckUnicast(via), checkFamilyOf(v.Prefix.Addr(), via)); err != nil {
		return err
	}
	if group, isVIP := vips[via]; group != "" {
		return fmt.Errorf("%s is an address of group %s, which the same director may own: name a router", via, group)
	} else if isVIP || via.IsLoopback() {
		return fmt.Errorf("%s is an address of the active director itself: name a router", via)
	}
	if v.Prefix.Contains(via) && via.Is4() { // routers answer for the first address of an IPv6 subnet
		return checkVIP(netip.PrefixFrom(via, v.Prefix.Bits()))
	}
	return nil
}

// validateRouting checks the routes and rules of valid VIPs and groups together, because one director may own them all.
func validateRouting(f *fields, outside VIPs, groups Groups) {
	type entry struct {
		VIP
		list  string // the path
		index int
	}
	var list []entry
	vips := map[netip.Addr]string{} // the group of each address; "" for none
	add := func(path, group string, members []VIP) {
		for i, v := range members {
			list, vips[v.Prefix.Addr()] = append(list, entry{v, path, i}), group
		}
	}
	add("vips", "", outside.List)
	for _, g := range groups.only(false) {
		add("groups."+g.Name+".vips", g.Name, g.Detailed())
	}
	// Several VIPs may have the same entry, but entries for the same packets must agree.
	type key struct {
		from, to            netip.Prefix // from is zero for a route
		table, fwmark, rank uint32
	}
	type effect struct {
		via, source netip.Addr
		network     string
		table       uint32
	}
	effects, paths := map[key]effect{}, map[key]string{}
	agree := func(path string, k key, e effect, format string) {
		if first, twice := effects[k]; !twice {
			effects[k], paths[k] = e, path
		} else if first != e && f.errs == nil { // an invalid entry has no meaningful key
			f.addf(path, format, paths[k])
		}
	}
	count := 0
	for _, v := range list {
		vip, routes, rules := v.Prefix.Addr(), v.Routes.Items(), v.Rules.Items()
		if count += len(routes) + len(rules); count > MaxRoutes {
			f.addf(v.list, "too many routes and rules, the limit is %d for all addresses together", MaxRoutes)
			return
		}
		for n, r := range routes {
			path := fmt.Sprintf("%s[%d].routes[%d]", v.list, v.index, n)
			r.validate(f, path, v.VIP, vips)
			to, table, metric := r.Key(vip)
			agree(path, key{to: to, table: table, rank: metric}, effect{via: r.Via, source: r.Source, network: v.Network},
				"%s has the same destination, but another next hop, source or network: give one of them another metric or table")
		}
		for n, r := range rules {
			path := fmt.Sprintf("%s[%d].rules[%d]", v.list, v.index, n)
			r.validate(f, path, vip)
			from, to, priority := r.Key(vip)
			agree(path, key{from: from, to: to, fwmark: r.FWMark, rank: priority}, effect{table: r.Table},
				"%s selects the same packets for another table: give one of them another priority")
		}
	}
}

func (r Route) validate(f *fields, path string, v VIP, vips map[netip.Addr]string) {
	to, err := parseSubnet(r.To, v.Prefix.Addr())
	if r.To == "" {
		err = errors.New("is missing; write default or a subnet")
	}
	f.add(path+".to", err)
	if r.Via.IsValid() {
		f.add(path+".via", checkNextHop(r.Via, v, vips))
	} else if err == nil && to.Bits() == 0 {
		f.addf(path+".via", "is missing; a default route needs the address of a router")
	}
	own := vips[v.Prefix.Addr()]
	switch group, isVIP := vips[r.Source]; {
	case !r.Source.IsValid():
	case isVIP && group == own:
		f.add(path+".source", checkFamilyOf(v.Prefix.Addr(), r.Source))
	case own != "":
		f.addf(path+".source", "%s is not in group %s; only the group's own addresses are on every director that owns it", r.Source, own)
	default:
		f.addf(path+".source", "%s is not in vips; only a VIP is on every director that becomes active", r.Source)
	}
	f.add(path+".table", checkRoutingTable(r.Table))
}

func (r Rule) validate(f *fields, path string, vip netip.Addr) {
	_, err := parseSubnet(r.From, vip)
	f.add(path+".from", err)
	_, err = parseSubnet(r.To, vip)
	f.add(path+".to", err)
	if r.From == "" && r.To == "" && r.FWMark == 0 {
		f.addf(path, "needs from, to or fwmark, such as from: %s", vip)
	}
	if r.Table == 0 {
		f.addf(path+".table", "is missing")
	}
	f.add(path+".table", checkRoutingTable(r.Table))
}
