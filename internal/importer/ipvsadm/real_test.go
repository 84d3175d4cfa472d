package ipvsadm_test

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// These tests compare this package with the real ipvsadm on a real kernel. Both work in the network
// namespace of the test's locked thread.

// dial gives the test a network namespace with the loopback addresses 127.0.0.0/8 and ::1.
func dial(t *testing.T) *kernel.Client {
	t.Helper()
	testenv.Need(t, testenv.IPVS)
	testenv.Program(t, "ipvsadm")
	testenv.Isolate(t)
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		t.Fatal(err)
	}
	c, err := kernel.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// real runs ipvsadm, and returns its output and exit status.
func real(t *testing.T, args ...string) (out, errOut string, status int) {
	t.Helper()
	cmd := exec.Command("ipvsadm", args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	var failed *exec.ExitError
	if err := cmd.Run(); err != nil && !errors.As(err, &failed) {
		t.Fatal(err)
	}
	return stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()
}

// list returns what this package prints for the same arguments.
func list(t *testing.T, c *kernel.Client, args ...string) string {
	t.Helper()
	command, err := ipvsadm.Parse(args, ipvsadm.SystemNames(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	if err := command.List(t.Context(), &b, c, ipvsadm.SystemNames(t.Context())); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// expiry is the time after which a connection expires, which changes every second.
var expiry = regexp.MustCompile(`(?m)^(\S+ +)\d\d:\d\d `)

// compare fails if the outputs differ. Counters may change between the two programs, so compare
// tries a few times.
func compare(t *testing.T, c *kernel.Client, args ...string) string {
	t.Helper()
	for try := 1; ; try++ {
		want, errOut, status := real(t, args...)
		if status != 0 {
			t.Fatalf("ipvsadm %q: exit %d, %s", args, status, errOut)
		}
		got := list(t, c, args...)
		diff := cmp.Diff(expiry.ReplaceAllString(want, "${1}mm:ss "), expiry.ReplaceAllString(got, "${1}mm:ss "))
		if diff != "" && try == 5 {
			t.Errorf("ipvsadm %q (-want +got)\n%s", args, diff)
		}
		if diff == "" || try == 5 {
			return got
		}
	}
}

func load(t *testing.T, c *kernel.Client, table ipvs.Table) {
	t.Helper()
	if err := c.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	for s := range table.Services() {
		if err := c.AddService(t.Context(), *s); err != nil {
			t.Fatal(err)
		}
		for _, d := range s.Destinations {
			if err := c.AddDestination(t.Context(), s.Key, d); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// nameHosts gives names to some of the generated addresses. Other lookups fail at once.
func nameHosts(t *testing.T) {
	t.Helper()
	testenv.Need(t, testenv.IPVS) // and so a mount namespace
	for file, text := range map[string]string{
		"/etc/hosts": "127.0.0.1 localhost\n10.9.0.1 www.example.com www\n172.16.0.2 " + strings.Repeat("long.", 15) + "example.com\n" +
			"2001:db8::1 six\n2001:db8::2 " + strings.Repeat("long.", 15) + "example.com\n",
		"/etc/resolv.conf":   "nameserver 127.0.0.1\n",
		"/etc/nsswitch.conf": "hosts: files\nservices: files\n",
	} {
		if _, err := os.Stat(file); err != nil {
			continue
		}
		own := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(own, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := unix.Mount(own, file, "", unix.MS_BIND, ""); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { unix.Unmount(file, unix.MNT_DETACH) })
	}
}

var listings = [][]string{
	{},
	{"-L"},
	{"-l", "-n"},
	{"-Ln", "--stats"},
	{"-L", "--rate", "-n"},
	{"-Ln", "--stats", "--exact"},
	{"--list", "--rate", "-X"},
	{"-Ln", "--thresholds"},
	{"-Ln", "--persistent-conn"},
	{"-Ln", "--tun-info"},
	{"-Ln", "--nosort"},
	{"-L", "--sort", "-X"},
	{"-S"},
	{"--save", "--numeric"},
}

func TestRealLists(t *testing.T) {
	c := dial(t)
	nameHosts(t)
	for seed := range 15 {
		table := tables(12, 6).Example(seed)
		load(t, c, table)
		for i := range 5 { // of the lists, in turn: the emulated guest is slow
			compare(t, c, listings[(5*seed+i)%len(listings)]...)
		}
		for s := range table.Services() {
			if s.Key.FWMark == 0 { // one service
				option := map[ipvs.Protocol]string{ipvs.TCP: "-t", ipvs.UDP: "-u", ipvs.SCTP: "--sctp-service"}[s.Key.Protocol]
				compare(t, c, "-L", option, netip.AddrPortFrom(s.Key.Addr, s.Key.Port).String())
				break
			}
		}
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// TestRealConnections compares the lists while there are connections, with and without persistence.
func TestRealConnections(t *testing.T) {
	c := dial(t)
	nameHosts(t)
	var services []ipvs.Service
	for _, family := range []struct{ service, server string }{{"127.1.0.1", "127.2.0.%d"}, {"::1", "::1"}} {
		for i, p := range []ipvs.Persistence{{}, {Timeout: 300}, {Timeout: 300, Engine: "sip"}} {
			s := ipvs.Service{Scheduler: "rr", Persistence: p}
			s.Key = ipvs.ServiceAt(ipvs.UDP, netip.AddrPortFrom(netip.MustParseAddr(family.service), uint16(5060+i)))
			for j := range 2 {
				host := family.server
				if strings.Contains(host, "%") {
					host = fmt.Sprintf(host, j+1)
				}
				s.Destinations = append(s.Destinations, ipvs.Destination{Addr: netip.AddrPortFrom(netip.MustParseAddr(host), uint16(7000+j)), Forward: ipvs.Masq, Weight: 1})
			}
			services = append(services, s)
		}
	}
	load(t, c, ipvs.TableOf(services...))
	for _, s := range services {
		for range 5 {
			conn, err := net.Dial("udp", netip.AddrPortFrom(s.Key.Addr, s.Key.Port).String())
			if err != nil {
				t.Fatal(err)
			}
			for range 3 {
				fmt.Fprint(conn, "OPTIONS sip:a@b SIP/2.0\r\nCall-ID: 1234@example.com\r\n\r\n") // refused: nothing is listening
			}
			conn.Close()
		}
	}
	for _, args := range listings {
		compare(t, c, args...)
	}
	for _, args := range [][]string{{"-Lnc"}, {"-L", "-c"}, {"-Lc", "--persistent-conn"}} {
		if shown := compare(t, c, args...); strings.Count(shown, "\n") < 30 {
			t.Errorf("few connections:\n%s", shown)
		}
	}
}

func TestRealSettings(t *testing.T) {
	c := dial(t)
	compare(t, c, "-L", "--timeout")
	compare(t, c, "-L", "--daemon")
	for _, d := range []ipvs.Daemon{
		{State: ipvs.Backup, Interface: "lo", SyncID: 3, Group: netip.MustParseAddr("ff02::81")},
		{State: ipvs.Master, Interface: "lo", SyncID: 7, MaxLen: 1400, Port: 9000, TTL: 3},
	} {
		if err := c.StartDaemon(t.Context(), d); err != nil {
			t.Fatal(err)
		}
		defer c.StopDaemon(t.Context(), d.State)
		compare(t, c, "-L", "--daemon")
	}
}
