package syncd

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// message packs records as the kernel does: padded, except for the last one.
func message(records ...[]byte) []byte {
	m := []byte{0, 7, 0, 0, byte(len(records)), 1, 0, 0}
	for _, r := range records {
		m = append(append(m, make([]byte, -len(m)&3)...), r...)
	}
	binary.BigEndian.PutUint16(m[2:], uint16(len(m)))
	return m
}

func TestWithoutNudges(t *testing.T) {
	client := func(size int) []byte { return append([]byte{0, 6, 0, byte(size)}, bytes.Repeat([]byte{9}, size-4)...) }
	nudge := func(t Token) []byte { return t.Message(7)[messageHeader:] }
	first, last := Token{1, 15}, Token{0xffff, 0}
	rest, token, nudged := WithoutNudges(message(nudge(first), client(62), nudge(first), client(36), client(73), nudge(last)))
	if want := message(client(62), client(36), client(73)); !bytes.Equal(rest, want) || token != last || !nudged {
		t.Errorf("got %x, %v, %t\nwant %x", rest, token, nudged, want)
	}
	if rest, token, _ := WithoutNudges(message(nudge(first))); rest != nil || token != first {
		t.Errorf("only a nudge: %x, %v", rest, token)
	}
	whole := message(client(62), nudge(first), client(40))
	for size := range whole {
		if rest, _, _ := WithoutNudges(slices.Clone(whole[:size])); len(rest) > size {
			t.Errorf("%d bytes became %d", size, len(rest))
		}
	}
}

func TestInterface(t *testing.T) {
	service := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80")), Scheduler: "rr"}
	for _, c := range []struct {
		transport        ipvs.SyncTransport
		services         int
		configured, want string
	}{
		{ipvs.SyncAuto, 1, "eth0", "eth0"},
		{ipvs.SyncAuto, 0, "eth0", "eth0"},
		{ipvs.SyncAuto, 1, "", "lo"},
		{ipvs.SyncAuto, 0, "", ""},
		{ipvs.SyncCluster, 1, "eth0", "lo"},
		{ipvs.SyncMulticast, 1, "", ""},
	} {
		table, err := ipvs.Document{Sync: &ipvs.Sync{Transport: c.transport}, Services: slices.Repeat([]ipvs.Service{service}, c.services)}.Table()
		if got := Interface(table, c.configured); got != c.want || err != nil {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}
