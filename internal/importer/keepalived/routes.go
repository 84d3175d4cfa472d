package keepalived

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// firstRulePriority is what keepalived gives the first rule of a family without a priority. It counts down.
const firstRulePriority = 16384

// routing gives virtual_routes and virtual_rules to the VIPs. A line is converted whole, or not at all.
type routing struct {
	*converter
	vips    []ipvs.VIP // in the order of router.vips
	index   map[netip.Addr]int
	routes  map[int][]ipvs.Route // by index in vips
	rules   map[int][]ipvs.Rule
	effects map[string]string  // of the converted lines, by what the kernel tells them apart by
	given   map[[2]string]bool // the keys of effects that each group has
	lines   int
	counted map[int]uint32 // by family: the rules without a priority
}

// addRouting adds the routes and rules of all instances to vips, and reports whether there are any.
func (c *converter) addRouting(vips []ipvs.VIP) bool {
	g := &routing{
		converter: c, vips: vips, index: map[netip.Addr]int{},
		routes: map[int][]ipvs.Route{}, rules: map[int][]ipvs.Rule{}, effects: map[string]string{}, given: map[[2]string]bool{}, counted: map[int]uint32{},
	}
	for n, v := range vips {
		g.index[v.Prefix.Addr()] = n
	}
	for _, i := range c.router.instances {
		for _, list := range i.All("virtual_routes", "virtual_rules") {
			for _, entry := range list.Body {
				g.convert(i, list.Keyword(), entry)
			}
		}
	}
	for n := range vips {
		vips[n].Routes, vips[n].Rules = ipvs.ListOf(g.routes[n]...), ipvs.ListOf(g.rules[n]...)
	}
	return len(g.effects) > 0
}

func (g *routing) convert(i *instance, keyword string, entry *statement) {
	entry.MarkAll()
	if g.lines++; g.lines > ipvs.MaxRoutes {
		g.notes.add(Lost, entry.Line, keyword, "the table can have %d routes and rules; the others are left out", ipvs.MaxRoutes)
		return
	}
	w := &routeWords{rest: entry.Fields()}
	if keyword == "virtual_routes" {
		g.addRoute(i, entry.Line, w)
	} else {
		g.addRule(i, w)
	}
	if w.skipped != "" {
		g.notes.add(Ignored, entry.Line, keyword, "keepalived skips the word after inet or inet6, here %q", w.skipped)
	}
	switch text := strings.Join(entry.Fields(), " "); {
	case w.kind == Ignored:
		g.notes.add(Ignored, entry.Line, keyword, "%q has no effect in keepalived, because %s", text, w.problem)
	case w.kind == Lost:
		g.notes.add(Lost, entry.Line, keyword, "%q is left out: %s", text, w.problem)
	case w.untracked:
		g.notes.add(Differs, entry.Line, "no_track", "the active director restores a route or a rule that another program deletes")
	case w.protocol != "":
		g.notes.add(Ignored, entry.Line, keyword, "keepalived ignores protocol %s without no_track; the agent uses protocol 164", w.protocol)
	}
}

// choose returns the index of the VIP in that family and in the group of i with the highest score, or -1. A negative score rules a VIP out.
func (g *routing) choose(i *instance, family int, score func(address) int) int {
	best, highest := -1, -1
	for n, v := range g.router.vips[:len(g.vips)] {
		if s := score(v); familyOf(v.prefix.Addr()) == family && v.unit.group == i.unit.group && s > highest {
			best, highest = n, s
		}
	}
	return best
}

// inGroupOf ends a sentence about the VIPs from which choose takes one.
func (g *routing) inGroupOf(i *instance) string {
	if len(g.router.groups) == 0 {
		return ""
	}
	return " that moves with " + i.Arg(1)
}

// points returns n if condition holds, and otherwise 0.
func points(n int, condition bool) int {
	if condition {
		return n
	}
	return 0
}

func (g *routing) addRoute(i *instance, at line, w *routeWords) {
	r := w.route()
	if w.problem != "" {
		return
	}
	hops := r.to.Masked()
	if r.Via.IsValid() {
		hops = netip.PrefixFrom(r.Via, r.Via.BitLen())
	}
	reaches := func(v address) bool { return v.prefix.Bits() <= hops.Bits() && v.prefix.Contains(hops.Addr()) }
	n := g.choose(i, w.family, func(v address) int {
		if r.device != "" && v.interfaceName != r.device {
			return -1
		}
		return points(4, reaches(v)) + points(2, v.prefix.Addr() == r.Source) + points(1, v.interfaceName == i.interfaceName)
	})
	if n < 0 {
		w.fail(Lost, "a route needs an IPv%d VIP on %s%s", w.family, cmp.Or(r.device, "its interface"), g.inGroupOf(i))
		return
	}
	if _, own := g.index[r.Via]; own {
		w.fail(Lost, "its next hop is a VIP")
	}
	with := ipvs.VIP{Prefix: g.vips[n].Prefix, Routes: ipvs.ListOf(r.Route)}
	vip := g.router.vips[n]
	to, table, metric := r.Key(vip.prefix.Addr())
	if !g.admit(w, i.unit.group, with, r.Source, fmt.Sprint("route", to, table, metric), fmt.Sprint(r.Via, r.Source, vip.interfaceName)) {
		return
	}
	g.routes[n] = append(g.routes[n], r.Route)
	if !reaches(vip) && r.device == "" {
		g.notes.add(Differs, at, "virtual_routes", "the route has no dev, and %s is in no VIP's subnet. It leaves by %s here; if that is wrong, give it to a VIP on the right interface", r.Via, vip.interfaceName)
	}
	if r.onLink {
		g.notes.add(Differs, at, "onlink", "a director sets onlink on every route that has a next hop")
	}
	if r.order != "" && r.order != "add" || r.order == "" && r.To == "default" && r.Table == 0 && r.Metric == 0 {
		g.notes.add(Differs, at, "virtual_routes", "if the host has a route to %s with the same table and metric, keepalived can %s this one, but a director refuses it; see docs/reference/routes.md", r.To, cmp.Or(r.order, "prepend"))
	}
}

func (g *routing) addRule(i *instance, w *routeWords) {
	r := w.rule()
	if r.Priority == 0 && w.kind != Ignored {
		r.Priority = firstRulePriority - g.counted[w.family]
		g.counted[w.family]++
	}
	if w.problem != "" {
		return
	}
	from, _ := ipvs.ParsePrefix(r.From) // the zero value contains no VIP
	n := g.choose(i, w.family, func(v address) int {
		return points(2, from.Contains(v.prefix.Addr())) + points(1, v.interfaceName == i.interfaceName)
	})
	if n < 0 {
		w.fail(Lost, "a rule needs an IPv%d VIP%s", w.family, g.inGroupOf(i))
		return
	}
	with := ipvs.VIP{Prefix: g.vips[n].Prefix, Rules: ipvs.ListOf(r)}
	from, to, priority := r.Key(with.Prefix.Addr())
	if g.admit(w, i.unit.group, with, netip.Addr{}, fmt.Sprint("rule", from, to, r.FWMark, priority), fmt.Sprint(r.Table)) {
		g.rules[n] = append(g.rules[n], r)
	}
}

// admit reports whether the table can have the one route or rule of with, and the group does not have it yet.
func (g *routing) admit(w *routeWords, group string, with ipvs.VIP, source netip.Addr, key, effect string) bool {
	alone := []ipvs.VIP{with}
	if n, ok := g.index[source]; ok && source != with.Prefix.Addr() {
		if g.router.vips[n].unit.group != group {
			w.fail(Lost, "its source is in another group, which may have another owner")
		}
		alone = append(alone, ipvs.VIP{Prefix: g.vips[n].Prefix})
	}
	if err := firstMistake(alone...); err != nil {
		err.Path = strings.TrimPrefix(strings.TrimPrefix(err.Path, "vips[0].routes[0]."), "vips[0].rules[0].")
		w.fail(Lost, "%v", err)
	}
	earlier, twice := g.effects[key]
	if twice && earlier != effect {
		w.fail(Lost, "an earlier line selects the same packets, with the same metric or priority")
	}
	if w.problem != "" || g.given[[2]string{group, key}] {
		return false
	}
	g.effects[key], g.given[[2]string{group, key}] = effect, true
	return true
}
