package rawip

import (
	"net/netip"
	"testing"
)

func TestRepliesAndProxies(t *testing.T) {
	mac := []byte{2, 0, 0, 0, 0, 7}
	for _, tt := range []struct {
		address                 string
		second, unicast, yields bool
		reply                   bool
	}{
		{address: "10.9.0.100"},
		{address: "10.9.0.100", second: true},
		{address: "10.9.0.100", unicast: true},
		{address: "10.9.0.100", second: true, unicast: true, reply: true},
		{address: "2001:db8::100"},
		{address: "2001:db8::100", unicast: true, reply: true},
		{address: "2001:db8::100", yields: true},
	} {
		frame, _ := Announcement(netip.MustParseAddr(tt.address), mac, tt.second, false)
		if tt.unicast {
			copy(frame, mac)
		}
		if tt.yields {
			frame[EtherSize+IPv6Size+4] &^= override
		}
		if IsReply(frame) != tt.reply || IsProxied(frame) != tt.yields {
			t.Errorf("%+v: reply %v, proxied %v", tt, IsReply(frame), IsProxied(frame))
		}
	}
}
