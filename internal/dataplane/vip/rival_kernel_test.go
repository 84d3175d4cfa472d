package vip_test

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestKernelContested tells a plain host from a network that answers for every IPv4 address, and from a proxy of
// neighbour discovery.
func TestKernelContested(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	n := lab.New(t, "lan")
	owner, plain, proxy := n.Prefix+"owner", n.Prefix+"plain", n.Prefix+"proxy"
	for i, host := range []string{owner, plain, proxy} {
		n.AddHost(host)
		n.Sysctl(host, "net.ipv6.conf.default.accept_dad=0")
		n.Link("lan", host, "eth0", nil, fmt.Sprintf("10.9.0.%d/24", i+1), fmt.Sprintf("fd09::%d/64", i+1))
	}
	n.Address(plain, "eth0", "10.9.0.100/32", "10.9.0.101/32", "10.9.0.102/32", "fd09::100/128")
	n.Sysctl(proxy, "net.ipv6.conf.all.forwarding=1", "net.ipv6.conf.eth0.proxy_ndp=1", "net.ipv6.neigh.eth0.proxy_delay=0")
	n.Run(proxy, "ip", "route", "add", "local", "10.9.0.0/24", "dev", "lo")
	n.Run(proxy, "ip", "neighbour", "add", "proxy", "fd09::110", "dev", "eth0")
	var all []vip.Address
	for _, text := range []string{"10.9.0.100/32", "10.9.0.110/32", "fd09::100/128", "fd09::110/128"} {
		all = append(all, vip.Address{Prefix: netip.MustParsePrefix(text), Interface: "eth0"})
	}
	isVIP := func(a netip.Addr) bool {
		return slices.ContainsFunc(all, func(v vip.Address) bool { return v.Addr() == a })
	}
	mac := n.MAC(plain, "eth0")
	want := map[netip.Addr]net.HardwareAddr{all[0].Addr(): mac, all[2].Addr(): mac}
	for end := time.Now().Add(20 * time.Second); ; { // a busy machine may miss an answer
		var answering, contested map[netip.Addr]net.HardwareAddr
		n.Do(owner, func() (err error) {
			if answering, err = vip.Answering(t.Context(), all); err == nil {
				contested, err = vip.Contested(t.Context(), all, isVIP)
			}
			return err
		})
		if len(answering) == len(all) && maps.EqualFunc(contested, want, slices.Equal) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("answering: %v; contested: %v, want %v", answering, contested, want)
		}
	}
}
