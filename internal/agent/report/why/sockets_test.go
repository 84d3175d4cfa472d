package why

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestProgramListensElsewhere(t *testing.T) {
	for sockets, want := range map[string]bool{
		"": false, "10.0.0.1:80 0.0.0.0:9100": true, "127.0.0.1:5432": true,
		"[::]:80 10.0.0.1:8404": false, "10.0.0.1:80 10.0.0.100:443": false,
	} {
		s := Sockets{read: time.Now().Add(time.Hour)}
		for at := range strings.FieldsSeq("0.0.0.0:22 127.0.0.53:53 10.0.0.1:7400 " + sockets) {
			s.list.at = append(s.list.at, netip.MustParseAddrPort(at))
		}
		if got := s.Elsewhere(netip.MustParseAddr("10.0.0.100"), "default", 7400); got.IsValid() != want {
			t.Errorf("%q: %v", sockets, got)
		}
	}
}

func TestOtherProgramsNeitherHideNorCauseTheNote(t *testing.T) {
	for _, c := range []struct {
		tracked, other string
		want           bool
	}{
		{"10.0.0.1:80", "0.0.0.0:25", true},
		{"10.0.0.1:5432", "[::]:80", true},
		{"0.0.0.0:443", "10.0.0.1:25", false},
	} {
		tracked, other := netip.MustParseAddrPort(c.tracked), netip.MustParseAddrPort(c.other)
		s := Sockets{read: time.Now().Add(time.Hour), list: listeners{at: []netip.AddrPort{other, tracked}}}
		s.tracked = []track.Listener{{Address: tracked}, {Address: other, UDP: true}, {Address: other, Groups: ipvs.GroupNamesOf("mail")}}
		if got := s.Elsewhere(netip.MustParseAddr("10.0.0.100"), "web"); got.IsValid() != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestProgramWithOnlyUDPGetsNoNote(t *testing.T) {
	vip := netip.MustParseAddr("10.0.0.100")
	s := Sockets{read: time.Now().Add(time.Hour), list: listeners{at: []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:9000")}}}
	if !s.Elsewhere(vip, "default").IsValid() {
		t.Error("without the program's sockets, the host's count")
	}
	for _, at := range []string{"0.0.0.0:67", "10.0.0.1:67"} {
		s.tracked = []track.Listener{{Address: netip.MustParseAddrPort(at), UDP: true}}
		if got := s.Elsewhere(vip, "default"); got.IsValid() {
			t.Errorf("with a program on %s: %v", at, got)
		}
	}
}
