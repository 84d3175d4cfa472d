package configs

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// groups reads the groups of addresses, a mapping with their names as keys.
func groups(to *ipvs.Groups) reader {
	return func(f *file, path string, n *yaml.Node) {
		entries(func(name string) reader {
			return func(f *file, path string, n *yaml.Node) {
				g := ipvs.Group{Name: name}
				serve, fallback := "all", "best"
				f.keys(n, path, groupKeys(&g, &serve, &fallback))
				g.ServeOne, g.NoFallback = serve == "one", fallback == "none"
				*to = append(*to, g)
			}
		})(f, path, n)
		sortGroups(*to)
	}
}

func sortGroups(g ipvs.Groups) {
	slices.SortFunc(g, func(a, b ipvs.Group) int { return strings.Compare(a.Name, b.Name) })
}

func groupKeys(g *ipvs.Group, serve, fallback *string) []key {
	return []key{
		{name: "vips", read: list(func(int) reader {
			return scalar(func(s string) error {
				p, err := ipvs.ParsePrefix(s)
				if err == nil && strings.Contains(s, "/") {
					return fmt.Errorf("an anycast address has no subnet; write %s", p.Addr())
				}
				a, err := netip.ParseAddr(s)
				if err != nil {
					return fmt.Errorf("%q is not an IP address", s)
				}
				g.VIPs = append(g.VIPs, a)
				return nil
			})
		})},
		{name: "everywhere", read: boolean(&g.Everywhere)},
		{name: "serve", read: word(serve, "all", "one")},
		{name: "fallback", read: word(fallback, "best", "none")},
	}
}

// writeGroups writes one line for each group.
func writeGroups(b *bytes.Buffer, groups ipvs.Groups) {
	if len(groups) > 0 {
		b.WriteString("groups:\n")
	}
	for _, g := range groups {
		vips := make([]string, len(g.VIPs))
		for i, a := range g.VIPs {
			vips[i] = strconv.Quote(a.String())
		}
		var p pairs
		p.add("vips", "["+strings.Join(vips, ", ")+"]")
		p.add("everywhere", g.Everywhere)
		p.optional("serve", g.ServeOne, "one")
		p.optional("fallback", g.NoFallback, "none")
		fmt.Fprintf(b, "  %s: %s\n", plainOrQuoted(g.Name), inline(p))
	}
}
