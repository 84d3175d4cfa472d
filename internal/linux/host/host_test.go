package host

import (
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	altName  = "a-name-longer-than-fifteen-bytes"
	patience = time.Minute
)

// isolated gives the test a namespace with the interface eth0.7, and returns that.
func isolated(t *testing.T) (*Conn, Link) {
	testenv.Need(t, testenv.Netns)
	testenv.Isolate(t)
	ip := exec.Command(testenv.Program(t, "ip"), "-batch", "-")
	ip.Stdin = strings.NewReader(`link set lo up
		link add eth0.7 type veth peer name far
		link set eth0.7 addrgenmode none
		link set far addrgenmode none
		link set eth0.7 up
		link set far up
		link property add dev eth0.7 altname ` + altName + `
		addr add 10.9.0.11/24 dev eth0.7
		route add 10.1.0.0/16 via 10.9.0.1
		route add 10.2.0.0/16 via inet6 fe80::1 dev eth0.7
		route add local 10.3.0.0/16 dev lo table 7
		rule add fwmark 5 table 7
		neigh add 10.9.0.1 lladdr 02:00:00:00:00:01 dev eth0.7
		neigh add 10.9.0.2 nud failed dev eth0.7
`)
	if out, err := ip.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c, err := Dial(patience)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	l, err := c.LinkNamed(altName)
	if err != nil || l.Name != "eth0.7" || !l.Up || !l.Ethernet {
		t.Fatalf("%+v, %v", l, err)
	}
	return c, l
}

func TestKernelLookups(t *testing.T) {
	c, l := isolated(t)
	a := netip.MustParseAddr
	own := a("10.9.0.11")
	for p, want := range map[Packet]Route{
		{To: a("10.9.0.5")}:          {Index: l.Index, Source: own},
		{To: a("10.1.0.5")}:          {Index: l.Index, Source: own, Gateway: a("10.9.0.1")},
		{To: a("10.2.0.5")}:          {Index: l.Index, Source: own, Gateway: a("fe80::1")},
		{To: own}:                    {Local: true, Index: 1, Source: own},
		{To: a("10.3.0.5")}:          {},
		{To: a("10.3.0.5"), Mark: 5}: {Local: true, Index: 1, Source: a("10.3.0.5")},
	} {
		if got, err := RouteOf(p); got != want || (err != nil) != (want == Route{}) {
			t.Errorf("%+v: %+v, %v; want %+v", p, got, err, want)
		}
	}
	if marks := c.Marks(); !slices.Equal(marks, []uint32{5}) {
		t.Errorf("marks %v", marks)
	}
	if known := Neighbours(l.Index); known[a("10.9.0.1")].String() != "02:00:00:00:00:01" || known[a("10.9.0.2")] != nil {
		t.Errorf("neighbours %v", known)
	}
	if _, err := LinkNamed("eth9"); !IsMissing(err) || Short(altName) != l.Name {
		t.Errorf("a missing interface: %v; the short name: %s", err, Short(altName))
	}
}

func TestKernelSysctls(t *testing.T) {
	c, l := isolated(t)
	for _, ignore := range []string{"0", "1"} {
		if err := errors.Join(SetSysctl("net/ipv4/conf/all/arp_ignore", "0"), SetSysctl("net/ipv4/conf/eth0.7/arp_ignore", ignore)); err != nil {
			t.Fatal(err)
		}
		if s, err := c.Read(); err != nil || s.Links[l.Name].AnswersForOthers != (ignore == "0") {
			t.Errorf("arp_ignore=%s: %+v, %v", ignore, s.Links[l.Name], err)
		}
	}
	if value, err := Sysctl("net/ipv4/ip_local_port_range"); value != "32768 60999" || err != nil {
		t.Errorf("two fields: %q, %v", value, err)
	}
	if value, err := Sysctl("net/ipv4/conf/eth9/arp_ignore"); value != "" || !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing sysctl: %q, %v", value, err)
	}
}

func TestKernelChanges(t *testing.T) {
	c, l := isolated(t)
	s, err := Subscribe(Interest{Groups: unix.RTMGRP_IPV4_IFADDR})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	a := Address{Prefix: netip.MustParsePrefix("10.9.0.100/32"), Index: l.Index, Lifetime: time.Hour, Label: "eth0.7:vip"}
	errs := c.Apply(patience, a.Remove(), a.Add(), a.Add(), a.Renew())
	if !slices.Equal(errs, []error{unix.EADDRNOTAVAIL, nil, unix.EEXIST, nil}) {
		t.Errorf("errors %v", errs)
	}
	if first, second := s.Drain(), s.Drain(); !first || second {
		t.Errorf("notified %t, then %t", first, second)
	}
	all, err := Addresses()
	i := slices.IndexFunc(all, func(b Address) bool { return b.Prefix == a.Prefix })
	if err != nil || i < 0 || all[i].Index != a.Index || all[i].Label != a.Label || all[i].Lifetime > a.Lifetime || all[0].Lifetime != Forever {
		t.Errorf("%+v, %v", all, err)
	}
}

// TestKernelLateReply abandons a request, as after a timeout. Its reply must not pass for that of the next one.
func TestKernelLateReply(t *testing.T) {
	c, l := isolated(t)
	a := Address{Prefix: netip.MustParsePrefix("10.9.0.100/32"), Index: l.Index, Lifetime: Forever}
	first := c.conn
	if _, err := c.execute(patience, a.Remove()); !errors.Is(err, unix.EADDRNOTAVAIL) || c.conn != first {
		t.Errorf("a refusal: %v; kept the socket: %t", err, c.conn == first)
	}
	err := c.Do(patience, func(conn *netlink.Conn) error {
		_, err := conn.Send(a.Remove())
		return errors.Join(err, os.ErrDeadlineExceeded)
	})
	if errs := c.Apply(patience, a.Add()); err == nil || errs != nil {
		t.Errorf("after %v: %v", err, errs)
	}
}

func TestComplete(t *testing.T) {
	for _, tc := range []struct {
		errs  []error
		calls int
	}{
		{[]error{ErrInterrupted, nil}, 2},
		{[]error{unix.EPERM, nil}, 1},
		{slices.Repeat([]error{ErrInterrupted}, 9), 5},
	} {
		calls := 0
		list, err := Complete("numbers", func() ([]int, error) { calls++; return []int{calls}, tc.errs[calls-1] })
		if calls != tc.calls || !errors.Is(err, tc.errs[calls-1]) || (list == nil) != (err != nil) {
			t.Errorf("%v: %v, %v after %d calls", tc.errs, list, err, calls)
		}
	}
}
