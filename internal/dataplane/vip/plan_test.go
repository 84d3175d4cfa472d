package vip

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestObstacles(t *testing.T) {
	for _, tc := range []struct {
		name    string
		vip     string
		prepare func(h *fakeHost)
		message string
		down    bool
	}{
		{"no interface", "10.9.0.100/32@eth7", nil, "there is no interface eth7", true},
		{"switched off", vip4, func(h *fakeHost) { h.links["eth0"] = host.Link{Name: "eth0", Index: 2} }, "switched off", true},
		{"no carrier", vip4, func(h *fakeHost) { h.links["eth0"] = host.Link{Name: "eth0", Index: 2, Up: true} }, "no carrier", true},
		{"not in a network of the interface", "10.8.0.100/32@eth0", nil, "not in a subnet of interface eth0", false},
		{"on another interface", "10.9.0.100/32@eth1", nil, "not in a subnet of interface eth1", false},
		{"the host's own", "10.9.0.11/32@eth0", nil, "already configured on interface eth0", false},
		{"on loopback", vip4, func(h *fakeHost) {
			h.links["lo"] = host.Link{Name: "lo", Index: 1, Up: true, Carrier: true}
			h.byHand("10.9.0.100/32@lo")
		}, "already configured on interface lo", false},
		{"the gateway's", "10.9.0.1/32@eth0", func(h *fakeHost) { h.route("10.9.0.1") }, "a route of this host uses the address as its next hop", false},
		{"routes not known", vip4, func(h *fakeHost) { h.refuse["hops"] = errRefused }, "the routes of this host have not been read yet", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(h *fakeHost, _ string) {
				if tc.prepare != nil {
					tc.prepare(h)
				}
			}, func(h *fakeHost, k *Keeper) {
				k.Set(addresses(tc.vip), 0)
				synctest.Wait()
				time.Sleep(2 * minScanInterval)
				synctest.Wait()
				if !strings.Contains(messages(k), tc.message) {
					t.Errorf("a standby's errors: %s", messages(k))
				}
				_, name, _ := strings.Cut(tc.vip, "@")
				if missing := slices.Contains(k.Status().Missing, name); missing != (tc.name == "no interface") {
					t.Errorf("interface missing: %v", missing)
				}
				if down := k.Status().Down; slices.Contains(down, name) != tc.down || len(down) > 1 {
					t.Errorf("interfaces that are down: %v", down)
				}
				for _, f := range k.Status().Errors {
					if f.Object == tc.vip && f.Subject != addresses(tc.vip)[0].subject() {
						t.Errorf("subject of %s: %v", f.Object, f.Subject)
					}
					if f.Object == tc.vip && (f.Code == fault.VIPWithoutLink) != tc.down {
						t.Errorf("code %s, interface down: %v", f.Code, tc.down)
					}
				}
				k.Set(addresses(tc.vip), h.now()+time.Minute)
				time.Sleep(3 * time.Second)
				if ops := h.take("announce", "build", "cover", "permit"); len(ops) > 0 || !strings.Contains(messages(k), tc.message) {
					t.Errorf("an owner did %v; errors: %s", ops, messages(k))
				}
			})
		})
	}
}

// TestFenceCoverage checks that the fence leaves out an address that the host had before it became
// a VIP, because the host may be reached by it. It covers an address that was added later by
// mistake.
func TestFenceCoverage(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		k.Set(addresses(vip4, "10.9.0.11/32@eth0"), 0)
		synctest.Wait()
		h.byHand(vip4)
		h.changed()
		time.Sleep(2 * minScanInterval)
		if h.open("10.9.0.100") {
			t.Error("a VIP that was added by hand answers")
		}
		if !h.open("10.9.0.11") {
			t.Error("the host's own address is cut off")
		}
		k.Set(addresses("10.9.0.11/32@eth0"), 0)
		time.Sleep(2 * minScanInterval)
		if !h.open("10.9.0.100") || !h.has(vip4) {
			t.Error("an address that is no VIP any more is still fenced, or was removed")
		}
	})
}

// TestSubnetOfVIP checks that the host gets a VIP without its subnet, and a route to the subnet if
// it has no address of its own there.
func TestSubnetOfVIP(t *testing.T) {
	for _, tc := range []struct {
		own  string
		want []string
	}{
		{"10.9.1.11/24@eth1", []string{"add 10.9.0.101/32@eth1", "reach 10.9.0.101/24@eth1"}},
		{"10.9.0.12/25@eth1", []string{"add 10.9.0.101/32@eth1", "reach 10.9.0.101/24@eth1"}},
		{"10.9.0.12/24@eth1", []string{"add 10.9.0.101/32@eth1"}},
		{"10.9.0.12/16@eth1", []string{"add 10.9.0.101/32@eth1"}},
	} {
		bubble(t, func(h *fakeHost, _ string) { h.byHand(tc.own) }, func(h *fakeHost, k *Keeper) {
			k.allow = []netip.Prefix{netip.MustParsePrefix("10.9.0.0/24")}
			v := address("10.9.0.101/24@eth1")
			own(h, k, time.Minute, v)
			if ops := h.take("build", "cover", "permit", "announce"); !slices.Equal(ops, tc.want) || k.Status().ErrorCount > 0 {
				t.Errorf("with %s: %v, want %v; errors: %s", tc.own, ops, tc.want, messages(k))
			}
			k.Set([]Address{v}, 0)
			if ops := h.take("announce"); !slices.Equal(ops, []string{"shut", "remove 10.9.0.101/32@eth1"}) {
				t.Errorf("with %s, at the end: %v", tc.own, ops)
			}
		})
	}
}

// TestOthersAnswerForVIP checks that an interface that answers ARP for a VIP of another interface
// is reported.
func TestOthersAnswerForVIP(t *testing.T) {
	for _, tc := range []struct {
		vip, own string
		answers  bool
		quiet    bool // of the VIP's interface
		want     string
	}{
		{vip4, "10.9.0.12/24@eth1", true, true, ""},
		{vip4, "10.9.0.12/24@eth1", true, false, "interface eth1: answers ARP for 10.9.0.100, a VIP on eth0: set sysctl net.ipv4.conf.eth1.arp_ignore=1"},
		{vip4, "10.9.0.12/24@eth1", false, false, ""},
		{vip4, "10.9.1.12/24@eth1", true, false, ""},
		{vip6, "10.9.0.12/24@eth1", true, false, ""},
		{"10.9.1.100/32@eth1", "10.9.1.12/24@eth1", true, false, ""},
	} {
		bubble(t, func(h *fakeHost, _ string) {
			h.byHand(tc.own)
			for name, l := range h.links {
				l.AnswersForOthers, l.NoARP = tc.answers, tc.quiet && name == "eth0"
				h.links[name] = l
			}
		}, func(_ *fakeHost, k *Keeper) {
			k.Set(addresses(tc.vip), 0)
			time.Sleep(maxScanInterval)
			synctest.Wait()
			if got := messages(k); got != tc.want {
				t.Errorf("%s with %s, answers: %t: %q, want %q", tc.vip, tc.own, tc.answers, got, tc.want)
			}
		})
	}
}
