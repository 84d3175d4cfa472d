package configs

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func vipKeys(v *ipvs.VIP) []key {
	return []key{
		{name: "address", read: prefix(&v.Prefix, nil), secrecy: Public, meaning: "The VIP. If you add a prefix length, as in `192.0.2.5/29`, the VIP's owner also gets a route to that subnet."},
		{name: "network", read: text(&v.Network, ipvs.CheckNetwork), secrecy: Public, meaning: "The VIP's interface, as a name from the configuration's `vip.networks`. Default: the interface in `vip.interface`."},
		{name: "label", read: text(&v.Label, nil), secrecy: Public, meaning: "An address label for an IPv4 VIP, such as `eth0:web`, of up to 15 characters."},
		{name: "routes", read: listOf(&v.Routes, "to", routeKeys), secrecy: Public, meaning: "The routes that a director adds and removes together with this VIP."},
		{name: "rules", read: listOf(&v.Rules, "table", ruleKeys), secrecy: Public, meaning: "The policy routing rules (as in `ip rule`) that a director adds and removes together with this VIP. Each rule needs `table`, and at least one of `from`, `to` and `fwmark`."},
	}
}

func routeKeys(r *ipvs.Route) []key {
	return []key{
		{name: "to", read: subnet(&r.To), secrecy: Public, meaning: "The destination of the route: `default`, a subnet or an address. This key is required."},
		{name: "via", read: address(&r.Via, nil), secrecy: Public, meaning: "The next hop of the route. Omit it if the destination is directly reachable on the VIP's interface."},
		{name: "metric", read: number(&r.Metric, 0, math.MaxUint32), secrecy: Public, meaning: "The metric of the route. Default: 0, or 1024 for IPv6."},
		{name: "table", read: routingTable(&r.Table), secrecy: Public, meaning: "The routing table to which the route is added: `main` or a number. Default: main."},
		{name: "source", read: address(&r.Source, nil), secrecy: Public, meaning: "The source address of connections that the director itself opens over this route. It must be a VIP of the same group."},
	}
}

func ruleKeys(r *ipvs.Rule) []key {
	return []key{
		{name: "from", read: subnet(&r.From), secrecy: Public, meaning: "The rule matches packets from this subnet. Default: any source."},
		{name: "to", read: subnet(&r.To), secrecy: Public, meaning: "The rule matches packets to this subnet. Default: any destination."},
		{name: "fwmark", read: firewallMark(&r.FWMark), secrecy: Public, meaning: "The rule matches packets with this firewall mark."},
		{name: "table", read: routingTable(&r.Table), secrecy: Public, meaning: "The routing table for packets that match the rule."},
		{name: "priority", read: number(&r.Priority, 1, math.MaxUint32), secrecy: Public, meaning: "The priority of the rule. Rules of the same priority have no defined order. Default: 32000."},
	}
}

// subnet reads the text of a subnet, which the table validates.
func subnet(to *string) reader {
	return scalar(func(s string) error {
		if typed.NoRange(s) != nil {
			return fmt.Errorf("%q is a range; write a subnet, such as 10.9.0.0/24, or a single address", s)
		}
		*to = strings.ToLower(s)
		return nil
	})
}

// firewallMark reads a number, also in hexadecimal, as ip rule and nft print it.
func firewallMark(to *uint32) reader {
	return taking(matching(`0[Xx][0-9A-Fa-f]+`, "a number such as 16 or 0x10"), func(f *file, path string, n *yaml.Node) {
		digits, hex := strings.CutPrefix(strings.ToLower(n.Value), "0x")
		if mark, err := strconv.ParseUint(digits, 16, 32); hex && err == nil && mark > 0 && plain(n, yaml.ScalarNode) {
			*to = uint32(mark)
			return
		}
		number(to, 1, math.MaxUint32)(f, path, n)
	})
}

// routingTable reads a number or "main". Other names may differ from host to host.
func routingTable(to *uint32) reader {
	return taking(among("main"), func(f *file, path string, n *yaml.Node) {
		if plain(n, yaml.ScalarNode) && strings.EqualFold(n.Value, "main") {
			*to = ipvs.MainTable
			return
		}
		number(to, 1, math.MaxUint32)(f, path, n)
	})
}

// listOf is mappings for an ipvs.List.
func listOf[T ipvs.Route | ipvs.Rule](to *ipvs.List[T], required string, keys func(*T) []key) reader {
	return func(f *file, path string, n *yaml.Node) {
		var items []T
		var fresh T
		mappings(&items, fresh, required, keys)(f, path, n)
		*to = ipvs.ListOf(items...)
	}
}

// writeVIPs writes one line for each VIP, so that a difference of lines shows whose route has changed.
func writeVIPs(b *bytes.Buffer, v ipvs.VIPs) {
	switch {
	case !v.Listed:
		b.WriteString("vips: auto\n")
	case len(v.List) == 0:
		b.WriteString("vips: []\n")
	default:
		b.WriteString("vips:\n")
	}
	for _, vip := range v.List {
		fmt.Fprintf(b, "  - %s\n", inline(vipPairs(vip)))
	}
}

func vipPairs(vip ipvs.VIP) pairs {
	var p pairs
	p.add("address", strconv.Quote(vip.Prefix.String()))
	p.optional("network", vip.Network != "", strconv.Quote(vip.Network))
	p.optional("label", vip.Label != "", strconv.Quote(vip.Label))
	p.optional("routes", !vip.Routes.IsZero(), inlineEach(vip.Routes.Items(), routePairs))
	p.optional("rules", !vip.Rules.IsZero(), inlineEach(vip.Rules.Items(), rulePairs))
	return p
}

func inlineEach[T any](items []T, pairsOf func(T) pairs) string {
	return "[" + shorten.Join(items, ", ", func(item T) string { return inline(pairsOf(item)) }) + "]"
}

func routePairs(r ipvs.Route) pairs {
	var p pairs
	p.add("to", strconv.Quote(r.To))
	p.optional("via", r.Via.IsValid(), strconv.Quote(r.Via.String()))
	p.optional("metric", r.Metric != 0, r.Metric)
	p.optional("table", r.Table != 0, r.Table)
	p.optional("source", r.Source.IsValid(), strconv.Quote(r.Source.String()))
	return p
}

func rulePairs(r ipvs.Rule) pairs {
	var p pairs
	p.optional("from", r.From != "", strconv.Quote(r.From))
	p.optional("to", r.To != "", strconv.Quote(r.To))
	p.optional("fwmark", r.FWMark != 0, r.FWMark)
	p.add("table", r.Table)
	p.optional("priority", r.Priority != 0, r.Priority)
	return p
}
