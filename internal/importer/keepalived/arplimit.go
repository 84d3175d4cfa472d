package keepalived

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
)

// An arpRate is how many gratuitous ARP frames a second a statement lets keepalived send on an interface.
type arpRate struct {
	frames int
	from   *statement
}

// limitARP converts the keywords that slow down gratuitous ARP. vip.arp_limit is one value for all interfaces, so the
// lowest counts. It needs the instances.
func (c *converter) limitARP(root *statement) {
	vips, most := map[string]int{}, 0 // of IPv4, by interface
	for _, v := range c.router.tableVIPs() {
		if name := cmp.Or(v.interfaceName, c.router.main); v.prefix.Addr().Is4() {
			vips[name]++
			most = max(most, vips[name])
		}
	}

	var global, single arpRate
	for _, g := range root.All("global_defs") {
		for _, s := range g.All("vrrp_garp_interval") {
			global = cmp.Or(c.rateOf(s, 1), global)
		}
		for _, s := range g.All("vrrp_min_garp") {
			if on, ok := c.boolean(s); on { // keepalived then sends one frame for each VIP, all at once
				single = arpRate{max(most+arplimit.Questions, arplimit.Default), s}
			} else if ok {
				c.drop(s)
			}
		}
		for _, s := range g.All("vrrp_gna_interval") {
			c.noteAdvertisementInterval(s)
		}
	}

	rates := []arpRate{global, single}
	unlimited := maps.Clone(vips)
	if global.from != nil || single.from != nil {
		clear(unlimited)
	}
	for _, group := range root.All("garp_group") {
		rate, names := c.groupRate(group, vips)
		if rate.from != nil {
			rates = append(rates, rate)
			maps.DeleteFunc(unlimited, func(name string, _ int) bool { return names[name] })
		}
	}

	rates = slices.DeleteFunc(rates, func(r arpRate) bool { return r.from == nil })
	if len(rates) == 0 {
		return
	}

	lowest := slices.MinFunc(rates, func(a, b arpRate) int { return a.frames - b.frames })
	c.setARPLimit(lowest, len(rates) > 1)
	if len(unlimited) > 0 {
		c.notes.add(Differs, lowest.from.Line, lowest.from.Keyword(), "vip.arp_limit also applies to %s, where keepalived has no limit, so a failover can take longer there. Remove the key if no switch needs it", joinWords(slices.Sorted(maps.Keys(unlimited))))
	}
}

// setARPLimit takes the rate as the limit, and says what differs. ofSeveral means that other statements have rates too.
func (c *converter) setARPLimit(r arpRate, ofSeveral bool) {
	at, keyword := r.from.Line, r.from.Keyword()
	if c.router.main == "" {
		c.notes.add(Ignored, at, keyword, "no vrrp_instance announces addresses")
		return
	}

	c.arpLimit = min(max(r.frames, limits.MinARP), limits.MaxARP)
	switch {
	case r.frames < limits.MinARP:
		c.notes.add(Differs, at, keyword, "keepalived sends fewer than %d gratuitous ARP frames a second. That is the lowest vip.arp_limit, because it also counts the questions to the gateway", limits.MinARP)
	case keyword == "vrrp_min_garp":
		c.notes.add(Differs, at, keyword, "the owner still repeats its announcements, but sends at most %d ARP frames a second (vip.arp_limit), which is enough to announce each VIP at once", c.arpLimit)
	case ofSeveral:
		c.notes.add(Differs, at, keyword, "vip.arp_limit applies to each interface, so all get the lowest rate in the file, %d ARP frames a second", c.arpLimit)
	}
}

// groupRate returns the rate of each interface of a garp_group, and their names. They share its interval. A group
// without any of the IPv4 VIPs has no rate.
func (c *converter) groupRate(group *statement, vips map[string]int) (rate arpRate, names map[string]bool) {
	names = map[string]bool{}
	for _, s := range group.All("interface") {
		names[s.Arg(1)] = true
	}
	for _, list := range group.All("interfaces") {
		for _, s := range list.Body {
			for _, name := range s.Fields() {
				names[name] = true
			}
		}
		list.MarkAll()
	}
	for _, s := range group.All("gna_interval") {
		c.noteAdvertisementInterval(s)
	}

	if len(names) == 0 {
		c.ignore(group, "it names no interface")
		return arpRate{}, nil
	}

	hasVIPs := slices.ContainsFunc(slices.Collect(maps.Keys(names)), func(name string) bool { return vips[name] > 0 })
	for _, s := range group.All("garp_interval") {
		if hasVIPs {
			rate = c.rateOf(s, len(names))
		} else {
			c.drop(s)
		}
	}
	return rate, names
}

// rateOf returns the rate of each of that many interfaces that share an interval, or zero if there is no limit.
func (c *converter) rateOf(s *statement, interfaces int) arpRate {
	micros := c.interval(s)
	if micros == 0 {
		return arpRate{}
	}
	return arpRate{int(1e6 / micros / int64(interfaces)), s}
}

// interval reads a time between announcements, in microseconds. It is 0 if keepalived does not wait.
func (c *converter) interval(s *statement) int64 {
	if _, ok := c.seconds(s); !ok {
		return 0
	}

	seconds, _ := strconv.ParseFloat(s.Arg(1), 64) // c.seconds has only milliseconds
	micros := int64(math.Round(seconds * 1e6))
	if micros == 0 {
		c.drop(s)
	}
	return micros
}

// noteAdvertisementInterval notes a limit for IPv6, if there is such a VIP.
func (c *converter) noteAdvertisementInterval(s *statement) {
	hasIPv6 := slices.ContainsFunc(c.router.tableVIPs(), func(v address) bool { return v.prefix.Addr().Is6() })
	switch {
	case c.interval(s) == 0:
	case hasIPv6:
		c.notes.add(Lost, s.Line, s.Keyword(), "vip.arp_limit does not slow down the neighbour advertisements of IPv6")
	default:
		c.drop(s)
	}
}
