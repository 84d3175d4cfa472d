package conns

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"runtime"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// list contains lines from Linux 6.1.
const list = `Pro FromIP   FPrt ToIP     TPrt DestIP   DPrt State       Expires PEName PEData
TCP 0A090033 A0C4 0A090064 0050 0A090015 0050 ESTABLISHED     899
TCP 0A090033 A0C5 0A090064 0050 0A090015 0050 FIN_WAIT         12
TCP 0A090000 0000 0A090064 0050 0A090015 0050 ASSURED         299
IP  0A090033 0000 00000007 0000 0A090016 0000 NONE            100
TCP 0A090033 A0C6 0A090065 01BB 0A090016 01BB TIME_WAIT        50
TCP 0A090033 0000 0A090066 0014 0A090017 0014 SYN_SENT        119
SCTP 0A090033 A0C7 0A090066 0050 0A090017 0050 C-ECHOED         60
UDP 2001:0db8:0000:0000:0000:0000:0000:0051 13C4 2001:0db8:0000:0000:0000:0000:0000:0100 13C4 2001:0db8:0000:0000:0000:0000:0000:0021 13C4 UDP             300 sip call-1
`

func newLister(table ipvs.Table) *lister {
	return &lister{owners: (*owners)(nil).of(table), known: table, older: map[identity]bool{}}
}

func TestLister(t *testing.T) {
	addr := netip.MustParseAddrPort
	to := func(address string, forward ipvs.Forward) []ipvs.Destination {
		return []ipvs.Destination{{Addr: addr(address), Forward: forward, Weight: 1}}
	}
	web := addr("10.9.0.100:80")
	table, err := ipvs.TableOf(
		ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, web), Persistence: ipvs.Persistence{Timeout: 300}, Destinations: to("10.9.0.21:80", ipvs.DRoute)},
		ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, 7), Persistence: ipvs.Persistence{Timeout: 200}, Destinations: to("10.9.0.22:0", ipvs.Tunnel)},
		ipvs.Service{Key: ipvs.ServiceAt(ipvs.UDP, addr("[2001:db8::100]:0")), Persistence: ipvs.Persistence{Timeout: 60}, Destinations: to("[2001:db8::21]:0", ipvs.Masq)},
	).Apply(ipvs.Change{Op: ipvs.SetTimeouts, Timeouts: &ipvs.Timeouts{TCPFin: 45}})
	if err != nil {
		t.Fatal(err)
	}
	client := addr("10.9.0.51:41156")
	port := func(p uint16) netip.AddrPort { return netip.AddrPortFrom(client.Addr(), p) }
	want := []Connection{
		{Protocol: 6, State: 1, Flags: Route | NoOutput, Client: client, Virtual: web, Server: addr("10.9.0.21:80"), Timeout: 900, Left: 899},
		{Protocol: 6, State: 4, Flags: Route | NoOutput | Inactive, Client: port(41157), Virtual: web, Server: addr("10.9.0.21:80"), Timeout: 45, Left: 12},
		{Protocol: 6, State: 1, Flags: Route | NoOutput | Inactive | Template, Client: addr("10.9.0.0:0"), Virtual: web, Server: addr("10.9.0.21:80"), Timeout: 300, Left: 299},
		{Protocol: 0, State: 0, Flags: Tunnel | NoOutput | Inactive | Template, Mark: 7, Client: port(0), Virtual: addr("0.0.0.7:0"), Server: addr("10.9.0.22:0"), Timeout: 200, Left: 100},
		{Protocol: 6, State: 5, Flags: Tunnel | NoOutput | Inactive, Mark: 7, Client: port(41158), Virtual: addr("10.9.0.101:443"), Server: addr("10.9.0.22:443"), Timeout: 120, Left: 50},
		{Protocol: 6, State: 2, Flags: NoClientPort, Client: port(0), Virtual: addr("10.9.0.102:20"), Server: addr("10.9.0.23:20"), Timeout: 120, Left: 119},
		{Protocol: 132, State: 7, Flags: Inactive, Client: port(41159), Virtual: addr("10.9.0.102:80"), Server: addr("10.9.0.23:80"), Timeout: 61, Left: 60},
		{Protocol: 17, State: 0, Flags: Inactive, Client: addr("[2001:db8::51]:5060"), Virtual: addr("[2001:db8::100]:5060"), Server: addr("[2001:db8::21]:5060"), Timeout: 300, Left: 300, Engine: "sip", Data: []byte("call-1")},
	}
	var got []Connection
	err = newLister(table).each([]byte(list), func(c *Connection) error {
		got = append(got, *c)
		return nil
	})
	if diff := cmp.Diff(want, got, compareAddr, cmpopts.EquateEmpty()); diff != "" || err != nil {
		t.Errorf("%v (-want +got)\n%s", err, diff)
	}

	stop := errors.New("stop")
	if err := newLister(table).each([]byte(list), func(*Connection) error { return stop }); err != stop {
		t.Errorf("the list does not end with the error of the callee: %v", err)
	}
	if err := newLister(table).each([]byte("\nTCP x"), func(*Connection) error { return nil }); err == nil {
		t.Error("a malformed line is no error")
	}
}

// slow is a kernel that needs 10 ms of CPU time for each page.
type slow struct{}

func (slow) Read(b []byte) (int, error) {
	for began := threadTime(); threadTime() < began+10*time.Millisecond; {
	}
	return len(b), nil
}

func TestPatience(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	n, err := io.Copy(io.Discard, &patient{t.Context(), slow{}, 50 * time.Millisecond})
	if !errors.Is(err, ErrTooLarge) || n == 0 {
		t.Errorf("read %d bytes: %v", n, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := io.Copy(io.Discard, &patient{ctx, slow{}, time.Hour}); !errors.Is(err, context.Canceled) {
		t.Errorf("the context has ended: %v", err)
	}
}

// TestListerKnowsPortLists: the mark of a list is no guess, even if its server has other services.
func TestListerKnowsPortLists(t *testing.T) {
	service := func(name, server string) ipvs.Service {
		key, err := ipvs.ParseServiceKey(name)
		if err != nil {
			t.Fatal(err)
		}
		return ipvs.Service{Key: key, Persistence: ipvs.Persistence{Timeout: 200}, Destinations: []ipvs.Destination{{Addr: netip.MustParseAddrPort(server), Forward: ipvs.Tunnel}}}
	}
	first, second := service("tcp://10.9.0.100:80,443", "10.9.0.21:0"), service("tcp+udp://10.9.0.100:53", "10.9.0.21:0")
	table := ipvs.TableOf(first, second, service("tcp://10.9.0.100:22", "10.9.0.21:22"))
	l, marks := newLister(table), []uint32{table.ListMark(first.Key), table.ListMark(second.Key), 0, table.ListMark(second.Key)}
	lines := fmt.Sprintf(`
TCP 0A090033 A0C4 0A090064 01BB 0A090015 01BB ESTABLISHED     899
UDP 0A090033 A0C4 0A090064 0035 0A090015 0035 UDP             299
TCP 0A090033 A0C4 0A090064 0016 0A090015 0016 ESTABLISHED     899
IP  0A090033 0000 %08X 0000 0A090015 0000 NONE            100
`, marks[3])
	err := l.each([]byte(lines), func(c *Connection) error {
		r, both := record(appendRecord(nil, c)), services{l.owners, l.owners}
		ambiguous, detached := both.examine(r)
		if c.Mark != marks[0] || c.Flags&methods != Tunnel || c.Guessed || c.Unbound || ambiguous || detached || both.fatal(r) {
			t.Errorf("%+v, want the mark %d; ambiguous: %t, detached: %t", c, marks[0], ambiguous, detached)
		}
		marks = marks[1:]
		return nil
	})
	if err != nil || len(marks) > 0 || l.overlap {
		t.Errorf("%d entries are missing; needs BPF: %t; %v", len(marks), l.overlap, err)
	}
}
