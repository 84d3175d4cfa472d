package track

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestLocalhostNamesAPortThatIsOnlyOpenForIPv6(t *testing.T) {
	l, err := net.Listen("tcp6", "[::1]:0")
	if err != nil {
		t.Skip("no IPv6:", err)
	}
	defer l.Close()
	open := netip.MustParseAddrPort(l.Addr().String())
	probed := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), open.Port())
	if other, err := net.Listen("tcp4", probed.String()); err != nil {
		t.Skip("another program has the port:", err)
	} else {
		if remedy := new(loopbackHint).remedy(probed); remedy != "" {
			t.Errorf("with both ports open: %s", remedy)
		}
		other.Close()
	}
	tracker := New(Config{Objects: []Object{{Check: ipvs.Check{TCP: &ipvs.TCPCheck{}, Fall: 1}, Address: probed}}})
	run(t, tracker)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if f := tracker.Faults(); len(f) > 0 && strings.Contains(f[0].Remedy, open.String()) {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("got %+v, want a remedy with %s", f, open)
		}
	}
}
