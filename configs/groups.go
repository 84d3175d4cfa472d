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
		*to = ipvs.Groups{} // unlike nil, this says that the file has the key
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
		{name: "vips", read: mappings(vips, ipvs.VIP{}, "address", vipKeys), secrecy: Public, meaning: "The list of the group's VIPs. An entry takes the same keys as an entry of the top-level `vips`. In an anycast group, an entry is only an address."},
		{name: "everywhere", read: boolean(&g.Everywhere), secrecy: Public, meaning: "With `true`, the group is an anycast group: all directors announce its addresses to the routers. Default: false."},
		{name: "serve", read: word(serve, "all", "one"), secrecy: Public, meaning: "Which directors get the traffic of an anycast group. With `all`, the routers spread it over the directors. With `one`, the routers prefer the active director. Default: all."},
		{name: "fallback", read: switched(word(fallback, "best", "none"), "none", "best"), secrecy: Public, meaning: "What a drained or faulty director does with an anycast group's addresses. With `best`, it still announces them, but only as the routers' last resort. With `none`, it stops announcing them. With `none`, no director announces the address of a service that is below its quorum. Default: best."},
		{
			name: "prefer", secrecy: Public,
			meaning: "The directors that should own the group, with the most preferred first. Give each by its node name or its `cluster.address`.",
			read: list(func(int) reader {
				return scalar(func(director string) error {
					g.Prefer = append(g.Prefer, strings.ToLower(director))
					return nil
				})
			}),
		},
		{name: "failback", read: failback((*time.Duration)(&g.Failback)), secrecy: Public, meaning: "How long, from 1s to 24h, a director must have been eligible before it takes the group back from an owner that `prefer` ranks lower. Default: off."},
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
