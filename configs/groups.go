package configs

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// groups reads the groups of addresses, a mapping with their names as keys.
func groups(to *ipvs.Groups) reader {
	return func(f *file, path string, n *yaml.Node) {
		entries(func(name string) reader {
			return func(f *file, path string, n *yaml.Node) { *to = append(*to, f.group(n, path, name)) }
		})(f, path, n)
		sortGroups(*to)
	}
}

func (f *file) group(n *yaml.Node, path, name string) ipvs.Group {
	var vips []ipvs.VIP
	var serve, fallback string
	g, before := ipvs.Group{Name: name}, len(f.errs)
	f.keys(n, path, groupKeys(&g, &vips, &serve, &fallback))
	for _, v := range vips {
		g.Add(v)
	}
	g.ServeOne, g.NoFallback = serve == "one", fallback == "none"
	g.Failback = ipvs.Duration(time.Duration(g.Failback).Round(time.Millisecond))
	if len(f.errs) == before && !g.Everywhere { // a Group does not show that a default was written
		for _, name := range []string{"serve", "fallback"} {
			if key, _ := pair(n, name); key != nil {
				f.failAt(key, joinPath(path, name), "is for an anycast group; add everywhere: true, or remove it")
			}
		}
	}
	return g
}

func sortGroups(g ipvs.Groups) {
	slices.SortFunc(g, func(a, b ipvs.Group) int { return strings.Compare(a.Name, b.Name) })
}

func groupKeys(g *ipvs.Group, vips *[]ipvs.VIP, serve, fallback *string) []key {
	return []key{
		{name: "vips", read: mappings(vips, ipvs.VIP{}, "address", vipKeys)},
		{name: "everywhere", read: boolean(&g.Everywhere)},
		{name: "serve", read: word(serve, "all", "one")},
		{name: "fallback", read: switched(word(fallback, "best", "none"), "none", "best")},
		{name: "prefer", read: list(func(int) reader {
			return scalar(func(director string) error {
				g.Prefer = append(g.Prefer, strings.ToLower(director))
				return nil
			})
		})},
		{name: "failback", read: failback((*time.Duration)(&g.Failback))},
	}
}

// writeGroups writes one line for each group.
func writeGroups(b *bytes.Buffer, groups ipvs.Groups) {
	if len(groups) > 0 {
		b.WriteString("groups:\n")
	}
	for _, g := range groups {
		var vips, prefer []string
		for _, v := range g.Detailed() {
			if v.Plain() {
				vips = append(vips, strconv.Quote(v.Prefix.Addr().String()))
			} else {
				vips = append(vips, inline(vipPairs(v)))
			}
		}
		for _, director := range g.Prefer {
			prefer = append(prefer, plainOrQuoted(director))
		}
		var p pairs
		p.add("vips", "["+strings.Join(vips, ", ")+"]")
		p.optional("everywhere", g.Everywhere, true)
		p.optional("prefer", prefer != nil, "["+strings.Join(prefer, ", ")+"]")
		p.optional("failback", g.Failback != 0, g.Failback)
		p.optional("serve", g.ServeOne, "one")
		p.optional("fallback", g.NoFallback, "none")
		fmt.Fprintf(b, "  %s: %s\n", plainOrQuoted(g.Name), inline(p))
	}
}
