package peer

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

const shortBeacon = "IHB1....\x00\x0bx"

// take lets d read a packet, and returns the beacons and messages in it.
func take(d *Datagrams, packet []byte) (got []string) {
	d.OnBeacon(func(b []byte) { got = append(got, string(b)) })
	d.Receive = func(_ string, m []byte) { got = append(got, string(m)) }
	d.inbox.receive = func(_ int, b []byte) (int, error) { return copy(b, packet), nil }
	n, _, _ := d.inbox.next(0, d.packet)
	d.deliver(d.packet[:n])
	return got
}

func TestBundles(t *testing.T) {
	full, nearly := strings.Repeat("f", MaxDatagram), strings.Repeat("n", MaxDatagram-6)
	for name, c := range map[string]struct {
		older   bool
		send    []string
		packets [][]string
	}{
		"with a beacon":          {false, []string{"1", "2", shortBeacon, "3"}, [][]string{{shortBeacon, "1", "2"}, {"3"}}},
		"without":                {false, []string{"1", "2"}, [][]string{{"1", "2"}}},
		"too large":              {false, []string{full, "1", shortBeacon}, [][]string{{full}, {shortBeacon, "1"}}},
		"no room for the beacon": {false, []string{nearly, shortBeacon}, [][]string{{nearly}, {shortBeacon}}},
		"after a downgrade":      {true, []string{"1", "2", shortBeacon}, [][]string{{"1"}, {"2"}, {shortBeacon}}},
	} {
		t.Run(name, func(t *testing.T) {
			w := &wire{}
			a, b := w.start(t, nodeA), w.start(t, nodeB)
			w.settle(0)
			if c.older { // its answers have no message
				b.Send(nodeA, nil)
				h, _ := parseHeader(w.log[len(w.log)-1].datagram)
				h.kind = kindAnswer
				a.open(seal(b.keys[0], appendHeader(nil, h), nil))
			}
			to := netip.MustParseAddrPort("10.9.0.1:7400")
			a.beacons.setAddress(to)
			var got [][]string
			a.conn, a.transmit = &net.UDPConn{}, a.write
			a.sendTo = func(_ int, packet []byte, _ unix.Sockaddr) error {
				if len(packet) > maxPacket {
					t.Errorf("a packet of %d bytes", len(packet))
				}
				got = append(got, take(b, packet))
				for n := range len(packet) + 1 {
					if again := take(b, bytes.Clone(packet[:n])); slices.ContainsFunc(again, func(s string) bool { return !strings.HasPrefix(s, beaconProtocol) }) {
						t.Errorf("%d bytes of a repeated packet give %q", n, again)
					}
				}
				return nil
			}
			a.Bundle(func() {
				for _, s := range c.send {
					if s == shortBeacon {
						_ = a.SendBeacon(to, []byte(s))
					} else {
						a.Send(nodeB, []byte(s))
					}
				}
			})
			if !slices.EqualFunc(got, c.packets, slices.Equal) {
				t.Errorf("packets %.20q, want %.20q", got, c.packets)
			}
		})
	}
}
