package rawip

import (
	"bytes"
	"encoding/hex"
	"net"
	"net/netip"
	"testing"
)

func TestFrames(t *testing.T) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 7}
	for _, tc := range []struct {
		address string
		second  bool
		router  bool
		frame   string
		to      string
	}{
		{
			"10.9.0.100", false, false, "ffffffffffff0200000000070806" + "0001080006040001" + "020000000007" + "0a090064" + "000000000000" + "0a090064",
			"ff:ff:ff:ff:ff:ff",
		},
		{
			"10.9.0.100", true, false, "ffffffffffff0200000000070806" + "0001080006040002" + "020000000007" + "0a090064" + "020000000007" + "0a090064",
			"ff:ff:ff:ff:ff:ff",
		},
		{
			"2001:db8::100", false, true, "33330000000102000000000786dd" + "60000000" + "0020" + "3aff" +
				"20010db8000000000000000000000100" + "ff020000000000000000000000000001" +
				"88007726a0000000" + "20010db8000000000000000000000100" + "0201020000000007",
			"33:33:00:00:00:01",
		},
	} {
		a := netip.MustParseAddr(tc.address)
		frame, to := Announcement(a, mac, tc.second, tc.router)
		if got := hex.EncodeToString(frame); got != tc.frame || to.String() != tc.to {
			t.Errorf("%s: to %s\n%s, want\n%s", a, to, got, tc.frame)
		}
		addr, got, ok := ParseAnnouncement(frame)
		if addr != a || !bytes.Equal(got, mac) || !ok {
			t.Errorf("announcement of %s parsed as %s at %s, %v", a, addr, got, ok)
		}
		for n := range frame { // must not panic at any length
			if _, _, ok := ParseAnnouncement(frame[:n]); ok && a.Is4() {
				t.Errorf("%s: %d of %d bytes are enough", a, n, len(frame))
			}
		}
	}
	if a, _, ok := ParseAnnouncement(make([]byte, 200)); ok {
		t.Errorf("zeros speak for %s", a)
	}
}

func FuzzParseAnnouncement(f *testing.F) {
	for _, a := range []string{"10.9.0.100", "2001:db8::100"} {
		frame, _ := Announcement(netip.MustParseAddr(a), net.HardwareAddr{2, 0, 0, 0, 0, 7}, false, true)
		f.Add(frame)
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		if a, mac, ok := ParseAnnouncement(frame); ok && (!a.IsValid() || len(mac) != 6) {
			t.Errorf("%v at %v", a, mac)
		}
	})
}

// TestOnlyAnswersCount gives the parsers of answers an announcement, and then the same as an answer.
func TestOnlyAnswersCount(t *testing.T) {
	own, other := [6]byte{2, 5: 1}, [6]byte{2, 5: 7}
	a4, a6 := netip.MustParseAddr("10.9.0.1"), netip.MustParseAddr("2001:db8::1")
	for name, b := range map[string][]byte{"a request": arp(ARPRequest, other[:], a4, own[:], a4), "a gratuitous reply": arp(ARPReply, other[:], a4, other[:], a4)} {
		if _, _, ok := ParseARPReply(b, own); ok {
			t.Errorf("%s counts", name)
		}
	}
	if who, at, ok := ParseARPReply(arp(ARPReply, other[:], a4, own[:], netip.IPv4Unspecified()), own); who != a4 || at != other || !ok {
		t.Errorf("a reply: %s is at %x, %t", who, at, ok)
	}
	frame, _ := Announcement(a6, other[:], false, true)
	message := frame[EtherSize+IPv6Size:]
	if _, _, ok := ParseSolicited(message); ok {
		t.Error("an unsolicited advertisement counts")
	}
	message[4] |= 0x40
	if who, at, ok := ParseSolicited(message); who != a6 || at != other || !ok {
		t.Errorf("a solicited advertisement: %s is at %x, %t", who, at, ok)
	}
}

func TestARPProbe(t *testing.T) {
	mac := []byte{2, 0, 0, 0, 0, 7}
	to, protocol, body := Question(netip.IPv4Unspecified(), netip.MustParseAddr("10.9.0.100"), mac)
	const want = "ffffffffffff0200000000070806" + "0001080006040001" + "020000000007" + "00000000" + "000000000000" + "0a090064"
	if got := hex.EncodeToString(Frame(to[:], mac, protocol, body)); got != want {
		t.Errorf("%s, want\n%s", got, want)
	}
}
