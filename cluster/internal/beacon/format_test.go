package beacon

import (
	"bytes"
	"encoding/hex"
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

func keys(b ...byte) (all [][]byte) {
	for _, v := range b {
		all = append(all, bytes.Repeat([]byte{v}, 32))
	}
	return all
}

var sample = packet{
	Message: Message{
		Beacon: pair.Beacon{Number: 7, State: pair.Serving, Class: 3, HearsPeer: true, WasCutOff: true, Lease: 300 * time.Millisecond},
		From:   "a", ClusterID: "new", FormerID: "old", Alone: slot.Of(slot.Default),
	},
	path: path{byGateway, 63}, address: "10.9.0.11:7400", to: "b", echo: 9, heard: pathSet{1, 2, 4},
}

// Releases must understand each other.
func TestFormatIsStable(t *testing.T) {
	const want = "49484231fd26db45006a023f02030d00000000000000070000000011e1a30000000000000000090000000000000001000000000000000200000000000000040161036e6577036f6c6401620e31302e392e302e31313a37343030a4b4dfe52dff4910bdc346e4a5e5d32f"
	if got := hex.EncodeToString(newCodec("lb", keys(1)).encode(nil, &sample)); got != want {
		t.Errorf("encoded as %s", got)
	}
}

func TestReturningIsCarried(t *testing.T) {
	sent, c := sample, newCodec("lb", nil)
	sent.Returning = true
	if got, err := c.decode(c.encode(nil, &sent)); err != nil || got != sent {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestAuthentication(t *testing.T) {
	b := newCodec("lb", keys(1, 2)).encode(nil, &sample)
	for name, c := range map[string]struct {
		codec *codec
		want  error
	}{
		"same key":        {newCodec("lb", keys(1)), nil},
		"second key":      {newCodec("lb", keys(2, 1)), nil},
		"another key":     {newCodec("lb", keys(2)), errSecret},
		"no key":          {newCodec("lb", nil), errSecret},
		"another cluster": {newCodec("db", keys(1)), errMalformed},
	} {
		padded := append(bytes.Clone(b), 0, 0, 0)
		if got, err := c.codec.decode(padded); err != c.want || err == nil && got != sample {
			t.Errorf("%s: %+v, %v; want %v", name, got, err, c.want)
		}
	}
	c := newCodec("lb", keys(1))
	for i := range b {
		changed := bytes.Clone(b)
		changed[i] ^= 1
		if _, err := c.decode(changed); err == nil {
			t.Errorf("accepted with byte %d changed", i)
		}
		if _, err := c.decode(b[:i]); err == nil {
			t.Errorf("accepted the first %d bytes", i)
		}
	}
}

func FuzzDecode(f *testing.F) {
	c := newCodec("lb", keys(1))
	good := c.encode(nil, &sample)
	f.Add(good)
	f.Add(good[:fixedSize])
	shared := withShares(1, 32)
	f.Add(c.encode(nil, &shared)[:len(c.encode(nil, &shared))-tagSize])
	f.Add(c.encode(nil, &packet{Message: Message{From: string(make([]byte, maxText))}}))
	f.Add(c.encode(nil, &packet{Message: Message{From: "a"}, path: path{kinds, maxSlots}}))
	_, _, question := rawip.Question(netip.IPv4Unspecified(), netip.MustParseAddr("10.9.0.1"), []byte{2, 5: 0})
	f.Add(question)
	f.Add([]byte{rawip.NeighbourAdvertisement, 4: 0x40, 24: 2, 1, 31: 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		rawip.ParseARPReply(b, mac{})
		rawip.ParseSolicited(b)
		_, _ = c.decode(b)
		if len(b) < fixedSize {
			return
		}
		var p packet
		err := p.parse(b) // a fuzzer cannot guess the tag
		if err != nil {
			return
		}
		new(pathSet).add(p.path)
		if again, err := c.decode(c.encode(nil, &p)); err != nil || again != p {
			t.Errorf("%+v became %+v, %v", p, again, err)
		}
	})
}
