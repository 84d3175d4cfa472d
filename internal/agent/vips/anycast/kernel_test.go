package anycast

import (
	"log/slog"
	"math"
	"net/netip"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestKernelInterfaces(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	testenv.Isolate(t)
	ip := func(arguments string) string {
		t.Helper()
		out, err := exec.Command("ip", strings.Fields(arguments)...).CombinedOutput()
		if err != nil {
			t.Fatalf("ip %s: %v: %s", arguments, err, out)
		}
		return string(out)
	}
	// has checks the host's addresses against one pattern each.
	has := func(what string, patterns ...string) {
		t.Helper()
		list := ip("-oneline address show up scope global")
		if strings.Count(list, "\n") != len(patterns) {
			t.Fatalf("%s: want %d addresses:\n%s", what, len(patterns), list)
		}
		for _, p := range patterns {
			if !regexp.MustCompile(p).MatchString(list) {
				t.Errorf("%s: nothing matches %q:\n%s", what, p, list)
			}
		}
	}
	const (
		serve4   = `ipvs-serve +inet 192.0.2.6/32 scope .*valid_lft [1-5]sec`
		serve6   = `ipvs-serve +inet6 2001:db8::6/128 scope .*deprecated.*valid_lft [1-5]sec`
		marker4  = `ipvs-reserve +inet 169.254.255.86 peer 192.0.2.6/32 metric 1000 scope global ipvs-reserve.*valid_lft forever`
		reserve4 = `ipvs-reserve +inet 192.0.2.6/32 metric 1000 scope global secondary .*valid_lft forever`
		hidden6  = `ipvs-hidden +inet6 2001:db8::6/128 metric 1000 scope global nodad deprecated +\\ .*valid_lft forever`
	)
	k := New(allowed, slog.New(slog.DiscardHandler))
	k.Set(nil, 0)
	if k.round(); strings.Contains(ip("link"), "ipvs-") {
		t.Fatal("interfaces exist without groups")
	}
	wishes := []Wish{{Addr: addr, Serve: true, Reserve: true}, {Addr: netip.MustParseAddr("2001:db8::6"), Serve: true}}
	k.Set(wishes, math.MaxInt64)
	for _, damage := range []string{
		"link", "link set ipvs-serve down", "link delete ipvs-reserve", "address flush dev ipvs-hidden",
		"address delete 192.0.2.6/32 dev ipvs-reserve", "address delete 169.254.255.86 peer 192.0.2.6/32 dev ipvs-reserve",
		"address flush dev ipvs-reserve; address add 192.0.2.6/32 metric 1000 dev ipvs-reserve", // as an older release leaves it
	} {
		for command := range strings.SplitSeq(damage, ";") {
			ip(command)
		}
		if k.round(); len(k.Status().Faults) > 0 {
			t.Fatalf("after ip %s: %+v", damage, k.Status().Faults)
		}
		has("after ip "+damage, serve4, serve6, marker4, reserve4, hidden6)
	}
	if err := Release(false); err != nil {
		t.Fatal(err)
	}
	has("released", marker4, reserve4, hidden6)
	if route := ip("route get 192.0.2.6"); !strings.Contains(route, "src 192.0.2.6 ") {
		t.Errorf("this host's clients have another source than the address: %s", route)
	}

	// One address goes and leaves nothing behind, even if only its marker is left. Another one stays.
	other := Wish{Addr: netip.MustParseAddr("192.0.2.7"), Reserve: true}
	for _, damage := range []string{"link", "address delete 192.0.2.6/32 dev ipvs-reserve"} {
		k.Set(append(wishes, other), math.MaxInt64)
		k.round()
		ip(damage)
		k.Set([]Wish{other}, math.MaxInt64)
		k.round()
		has("removed after ip "+damage, `169.254.255.86 peer 192.0.2.7/32`, `inet 192.0.2.7/32`)
		if routes := ip("route show table all"); strings.Contains(routes, "192.0.2.6") {
			t.Errorf("removed after ip %s: routes are left:\n%s", damage, routes)
		}
	}
	for range 2 {
		if err := Release(true); err != nil || strings.Contains(ip("link"), "ipvs-") {
			t.Fatalf("release all: %v\n%s", err, ip("link"))
		}
	}
}
