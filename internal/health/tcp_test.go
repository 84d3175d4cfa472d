package health

import (
	"net"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestTCP(t *testing.T) {
	t.Parallel()
	expect := func(pattern string) ipvs.Check {
		return ipvs.Check{TCP: &ipvs.TCPCheck{Send: "PING\r\n", Expect: pattern}}
	}
	within := func(c ipvs.Check, timeout ipvs.Duration) ipvs.Check { c.Timeout = timeout; return c }
	for _, c := range []probeCase{
		{"connects", ipvs.Check{TCP: &ipvs.TCPCheck{}}, serve(t, stall), ""},
		{"refuses", ipvs.Check{TCP: &ipvs.TCPCheck{}}, refusing(t), "connection refused"},
		{"answers", expect(`^\+PONG`), serve(t, reply("+PONG\r\n")), ""},
		{"answers something else", expect(`^\+PONG`), serve(t, reply("-ERR \x1b[31m\nmore")), `the answer does not match: "-ERR \x1b[31m"`},
		{"stalls", within(expect("PONG"), short), serve(t, stall), "timeout after 200ms"},
		{"drips the answer", expect("PONG"), serve(t, drip("+PONG")), ""},
		{"drips something else", within(expect("PONG"), ample), serve(t, drip("x")), `the answer does not match: "x...`},
		{"floods", expect("PONG"), serve(t, flood("", "x")), `the answer does not match: "x...`},
		{"hangs up", expect("PONG"), serve(t, func(c net.Conn) { _, _ = c.Read(make([]byte, 6)) }), "the server closed the connection"},
	} {
		c.run(t, New(Config{}))
	}
}
