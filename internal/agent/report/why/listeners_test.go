package why

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestProgramThatAcceptsNothing(t *testing.T) {
	program, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	at := program.Addr().(*net.TCPAddr).AddrPort()
	judge := func() (f findings) {
		l := readListeners(ipvs.TCP)
		diagnosis{key: ipvs.ServiceKey{Addr: at.Addr(), Port: at.Port()}, listeners: &l}.judgeListener(&f)
		return f
	}
	if f := judge(); len(f.Unexamined)+len(f.Causes) > 0 {
		t.Errorf("without a client: %+v", f)
	}
	client, err := net.Dial("tcp4", at.String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	f := judge()
	for end := time.Now().Add(10 * time.Second); len(f.Unexamined) == 0 && time.Now().Before(end); { // the last ACK may be on its way
		f = judge()
	}
	if len(f.Unexamined) != 1 || !slices.Contains(f.Facts, "connections that the program has not accepted yet: 1") {
		t.Errorf("with a waiting client: %+v", f)
	}
}

func TestPortWithoutAServiceMayBeMarked(t *testing.T) {
	table := ipvs.TableOf(
		ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:443")), Scheduler: "rr"},
		ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, 7), Scheduler: "rr"},
	)

	for port, doubted := range map[string]bool{"10.9.0.100:80": true, "10.9.0.101:80": false} {
		d := diagnosis{table: table, client: netip.MustParseAddr("10.9.0.51"), key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort(port))}
		got := strings.Join(d.judge().Unexamined, "\n")
		if strings.Contains(got, "run: ipvs-ha why 10.9.0.51 fwmark://7") != doubted {
			t.Errorf("%s: %q", port, got)
		}
	}
}
