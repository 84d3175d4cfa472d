package conntrack

import (
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

var at = netip.MustParseAddrPort

// samples returns a translation of each protocol and family.
func samples() []Translation {
	four := Translation{Client: at("10.9.0.51:4000"), Service: at("10.9.0.100:80"), Server: at("10.9.0.21:8080"), Source: at("10.9.0.101:2000")}
	six := Translation{Client: at("[fd09::51]:4000"), Service: at("[fd09::100]:80"), Server: at("[fd09::21]:8080"), Source: at("[fd09::101]:2000")}
	var list []Translation
	for _, t := range []Translation{four, six} {
		t.Timeout, t.Protocol = 600, unix.IPPROTO_UDP
		list = append(list, t)
		t.Protocol, t.State, t.Assured = unix.IPPROTO_TCP, 3, true
		list = append(list, t)
	}
	return list
}

// TestRecordFormat pins the bytes, which members of different releases exchange.
func TestRecordFormat(t *testing.T) {
	const want = "\x0e\x06\x03\x00\x00\x00\x02\x58" + "\x0f\xa0\x00\x50\x1f\x90\x07\xd0" + "\x0a\x09\x00\x33\x0a\x09\x00\x64\x0a\x09\x00\x15\x0a\x09\x00\x65"
	r := Record{samples()[1], true, true}
	if got := string(r.Append(nil)); got != want {
		t.Errorf("%x, want %x", got, want)
	}
	for size := range len(want) {
		if _, _, err := NextRecord([]byte(want[:size])); err == nil {
			t.Errorf("%d bytes are a record", size)
		}
	}
}

func FuzzRecord(f *testing.F) {
	for _, t := range samples() {
		r := Record{t, !t.Assured, t.Assured}
		if got, rest, err := NextRecord(append(r.Append(nil), 7)); got != r || len(rest) != 1 || err != nil {
			f.Errorf("%+v became %+v, with %d more bytes: %v", r, got, len(rest), err)
		}
		f.Add(r.Append(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		new(entry).translation(b)
		r, rest, err := NextRecord(b)
		if err != nil {
			return
		}
		encoded := r.Append(nil)
		if again, _, err := NextRecord(encoded); again != r || err != nil || len(encoded)+len(rest) != len(b) {
			t.Errorf("%+v became %+v: %v", r, again, err)
		}
	})
}
