package anycast

import (
	"log/slog"
	"math"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestKernelClientsOnADirector checks the manual's warning, and its resolv.conf on a director whose DNS server has ended.
func TestKernelClientsOnADirector(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Program(t, "getent")
	testenv.Isolate(t)
	sh := func(script string) string {
		t.Helper()
		out, err := exec.Command("unshare", "-m", "sh", "-ec", script).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		return string(out)
	}
	manual, err := os.ReadFile("../../../../docs/reference/anycast.md")
	if err != nil {
		t.Fatal(err)
	}
	recipe := regexp.MustCompile("nameserver " + addr.String() + "\nnameserver (.*)\n[^`]*").FindSubmatch(manual)
	if recipe == nil {
		t.Fatal("the manual gives local clients no second choice")
	}
	etc, other := t.TempDir(), string(recipe[1])
	if err := os.WriteFile(filepath.Join(etc, "resolv.conf"), recipe[0], 0o644); err != nil {
		t.Fatal(err)
	}
	sh("ip link set lo up; ip address add " + other + " dev lo; ip link add eth0 up type veth; ip route add default dev eth0")
	server, err := net.ListenPacket("udp", other+":53")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	answer := netip.MustParseAddr("2001:db8::53")
	go func() {
		const record = "\xc0\x0c\x00\x1c\x00\x01\x00\x00\x00\x00\x00\x10" // the name of the question, AAAA, IN, no TTL, 16 bytes
		for query := make([]byte, 512); ; {
			n, client, err := server.ReadFrom(query)
			if err != nil {
				return
			}
			query[2], query[3], query[7] = 0x81, 0x80, 1 // a response with one answer
			_, _ = server.WriteTo(slices.Concat(query[:n], []byte(record), answer.AsSlice()), client)
		}
	}()

	k := New(allowed, slog.New(slog.DiscardHandler))
	for _, reserve := range []bool{true, false} {
		k.Set([]Wish{{Addr: addr, Reserve: reserve}}, math.MaxInt64)
		k.round()
		if route := sh("ip route get " + addr.String()); !strings.HasPrefix(route, "local ") {
			t.Errorf("reserve: %v: the manual says that the packets stay on this host: %s", reserve, route)
		}
		// A busy machine may answer later than the recipe's timeout.
		out := sh("mount --bind " + etc + " /etc; for try in $(seq 10); do getent -s dns hosts name.example. && break; done")
		if !strings.Contains(out, answer.String()) {
			t.Errorf("reserve: %v: the other director does not answer: %q", reserve, out)
		}
	}
}
