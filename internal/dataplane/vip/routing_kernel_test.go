package vip

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// listed returns the VIPs of a JSON list, on eth0.
func (b *bench) listed(text string) (all []Address) {
	b.t.Helper()
	var vips ipvs.VIPs
	if err := json.Unmarshal([]byte(text), &vips); err != nil || vips.Validate() != nil {
		b.t.Fatal(err, vips.Validate())
	}
	for _, v := range vips.List {
		all = append(all, Address{Prefix: v.Prefix, Interface: "eth0", Label: v.Label, Routes: v.Routes, Rules: v.Rules})
	}
	return all
}

func (b *bench) routesAndRules() string {
	return b.in(b.director, "ip route show table all; ip rule; ip -6 rule")
}

// awaitRoutes waits until the routes and rules of ipvs-ha are exactly those in want.
func (b *bench) awaitRoutes(when string, want ...string) {
	b.t.Helper()
	b.await(when, func() error {
		got := b.routesAndRules()
		if strings.Count(got, "proto 164") != len(want) || slices.ContainsFunc(want, func(s string) bool { return !strings.Contains(got, s) }) {
			return fmt.Errorf("want %q, got\n%s%v", want, got, b.k.Status().Errors)
		}
		return nil
	})
}

func TestKernelRoutesMoveWithTheOnlyAddress(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.in(b.director, "ip addr flush dev eth0 scope global")
	all := b.listed(`[
		{"address": "192.0.2.5/29", "rules": [{"from": "192.0.2.5", "table": 1000}], "routes": [
			{"to": "default", "via": "192.0.2.1"}, {"to": "192.0.2.0/29", "table": 1000, "metric": 7, "source": "192.0.2.5"}]},
		{"address": "2001:db8::5/64", "rules": [{"to": "2001:db8:1::/48", "fwmark": 3, "table": 9, "priority": 50}], "routes": [
			{"to": "default", "via": "2001:db8::1", "source": "2001:db8::5"}, {"to": "default", "via": "fe80::1", "table": 9}]}]`)
	want := []string{
		"default via 192.0.2.1 dev eth0 proto 164",
		"192.0.2.0/29 dev eth0 table 1000 proto 164 scope link src 192.0.2.5 metric 7",
		"32000:\tfrom 192.0.2.5 lookup 1000",
		"default via 2001:db8::1 dev eth0 proto 164 src 2001:db8::5 metric 1024",
		"default via fe80::1 dev eth0 table 9",
		"50:\tfrom all to 2001:db8:1::/48 fwmark 0x3 lookup 9",
	}
	b.keep(Config{Fence: true, Allow: []netip.Prefix{all[0].Prefix, all[1].Prefix, netip.MustParsePrefix("fe80::/64")}})
	for range 2 {
		b.standby(all...)
		b.awaitRoutes("as a standby")
		b.own(time.Hour, all...)
		b.awaitRoutes("as the owner", want...)
	}
	for _, damage := range []string{
		"ip addr flush dev eth0 scope global",
		"ip route del default; ip -6 route del default; ip rule del priority 32000; ip -6 rule del priority 50",
		"ip link set eth0 down; ip link set eth0 up",
		"ip link del eth0; ip link add eth0 up type veth peer name other; ip link set other up",
	} {
		b.in(b.director, damage)
		b.awaitRoutes("after "+damage, want...)
	}
	b.status("no faults", func(s Status) bool { return s.ErrorCount == 0 })
	b.stop()
	b.awaitRoutes("after the stop")
}

func TestKernelRoutesFollowTheTable(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	const shared = `"routes": [{"to": "default", "via": "10.9.0.1"}], "rules": [{"fwmark": 1, "to": "10.1.0.0/16", "table": 5}`
	all := b.listed(`[{"address": "10.9.0.100", ` + shared + `, {"fwmark": 1, "table": 5}]}, {"address": "10.9.0.101", ` + shared + `]}]`)
	b.keep(Config{Fence: true})
	b.own(time.Hour, all...)
	b.awaitRoutes("with both VIPs", "default via 10.9.0.1 ", "to 10.1.0.0/16 fwmark", "from all fwmark")
	b.own(time.Hour, all[1])
	b.awaitRoutes("with one VIP", "default via 10.9.0.1 ", "to 10.1.0.0/16 fwmark")
	for _, label := range []string{"eth0:web", "db", "eth0"} {
		b.own(time.Hour, b.listed(`[{"address": "10.9.0.101", "label": "`+label+`", "routes": [{"to": "default", "via": "10.9.0.2", "source": "10.9.0.101"}]}]`)...)
		b.await("label "+label, func() error {
			if got := b.in(b.director, "ip -4 addr show label "+label); !strings.Contains(got, "10.9.0.101") {
				return fmt.Errorf("got %q", got)
			}
			return nil
		})
		b.awaitRoutes("with another next hop", "default via 10.9.0.2 ")
	}
	b.own(time.Hour, b.listed(`[{"address": "10.9.0.101"}]`)...)
	b.awaitRoutes("without routes")
}

func TestKernelForeignRoutesStay(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	const routes = "ip route %[1]s default via 10.9.0.1; ip -6 route %[1]s default via 2001:db8::2"
	b.in(b.director, fmt.Sprintf(routes, "add")+"; ip rule add fwmark 1 table 5 priority 32000; ip rule add fwmark 2 table 6 priority 32000")
	all := b.listed(`[
		{"address": "10.9.0.100", "routes": [{"to": "default", "via": "10.9.0.1"}], "rules": [{"fwmark": 1, "table": 5}, {"fwmark": 2, "table": 5}]},
		{"address": "2001:db8::100", "routes": [{"to": "default", "via": "2001:db8::1"}]}]`)
	conflicts := func(n int) {
		t.Helper()
		b.status(fmt.Sprint(n, " conflicts"), func(s Status) bool {
			return s.ErrorCount == n && !slices.ContainsFunc(s.Errors, func(f fault.Fault) bool { return f.Code != fault.VIPRouting })
		})
	}
	b.keep(Config{Fence: true}).Set(all, 0)
	conflicts(3)
	b.own(time.Hour, all...)
	rules := []string{"0x1 lookup 5 proto 164", "0x2 lookup 5 proto 164"}
	b.awaitRoutes("beside foreign routes", rules...)
	b.in(b.director, fmt.Sprintf(routes, "del"))
	b.awaitRoutes("in their place", append(rules, "10.9.0.1 dev eth0 proto 164", "db8::1 dev eth0 proto 164")...)
	conflicts(1)
	b.in(b.director, "ip route replace default via 10.9.0.1; ip -6 route append default via 2001:db8::2")
	conflicts(3)
	b.stop()
	b.awaitRoutes("after the stop")
	got := b.routesAndRules()
	for _, want := range []string{"default via 10.9.0.1 ", "default via 2001:db8::2 ", "0x1 lookup 5", "0x2 lookup 6"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is gone:\n%s", want, got)
		}
	}
}

func TestKernelRoutesOfACrashedAgent(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	const left = `ip route add default via 10.9.0.1 dev eth0 onlink proto 164; ip rule add fwmark 1 table 5 protocol 164
		ip -6 route add default via 2001:db8::1 table 5 proto 164; ip -6 rule add fwmark 1 table 5 protocol 164`
	b.in(b.director, left)
	b.keep(Config{Fence: true})
	b.awaitRoutes("after a restart")
	b.stop()
	b.in(b.director, left)
	b.inside(b.director, func() error { return Release(b.dir) })
	b.awaitRoutes("after Release")
}
