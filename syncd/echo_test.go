package syncd

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestWithoutEchoes: a director that is a real server sends its entries for forwarded packets only once it owns their address.
func TestWithoutEchoes(t *testing.T) {
	record := func(virtual string, mark uint32) []byte {
		a := netip.MustParseAddr(virtual).AsSlice()
		r := make([]byte, atClient+3*len(a))
		r[0], r[1], r[3] = byte(len(a)/16), 6, byte(len(r))
		binary.BigEndian.PutUint32(r[atMark:], mark)
		copy(r[atClient+len(a):], a)
		return r
	}
	kept := [][]byte{record("10.9.0.100", 0), record("10.9.0.100", 7), record("10.9.0.101", ipvs.ForwardedMark), record("fd09::101", ipvs.ForwardedMark)}
	all := append([][]byte{record("10.9.0.100", ipvs.ForwardedMark), record("fd09::100", ipvs.ForwardedMark)}, kept...)
	got, _, _ := WithoutEchoes(message(all...), func(a netip.Addr) bool { return a.String() == "10.9.0.100" || a.String() == "fd09::100" })
	if want := message(kept...); !bytes.Equal(got, want) {
		t.Errorf("got  %x\nwant %x", got, want)
	}
}
