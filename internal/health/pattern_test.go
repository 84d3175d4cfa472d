package health

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestPatterns(t *testing.T) {
	for _, c := range []struct {
		pattern, answer  string
		matches, forbids bool
	}{
		{`hex:30 84 0001`, "x\x30\x84\x00\x01y", true, true},
		{`hex:30840001`, "\x30\x85\x00\x01", false, false},
		{`hex:`, "x", false, false},
		{`^\x30\x84\x00\x01`, "\x30\x84\x00\x01", true, true},
		{"^0\u0084", "\x30\x84", true, true},
		{`^\x30\x84`, "\x30\x85", false, false},
		{`^\x30[^\x84]`, "\x30\x84", false, false},
		{`^\x00..\377$`, "\x00\xc3\xa4\xff", true, true},
		{`\xc3\xa4`, "ä", true, false},
		{`\xffä`, "\xffä", true, true},
		// Patterns for text:
		{`hex:30`, "hex:30", true, true},
		{`hex:\d+`, "hex:1", true, true},
		{`caf\xe9`, "\xffcafé", true, true},
		{`^..$`, "ä", false, false},
		{`^\\x41..$`, `\x41ä`, false, false},
		{`ä`, "\xe4", false, false},
		{`^\x30\x{FFFD}`, "\x30\x84", true, true},
		{`^$`, "", true, true},
		{`[\x80-\x9f]`, strings.Repeat("€", maxBody)[:maxBody], true, false},
	} {
		p := patternOf(c.pattern)
		_, forbids := p.forbids([]byte(c.answer))
		if matches := p.matches([]byte(c.answer)); matches != c.matches || forbids != c.forbids {
			t.Errorf("%q on %s: matches is %v, forbids is %v", c.pattern, quote(c.answer), matches, forbids)
		}
	}
}

func TestBinaryAnswers(t *testing.T) {
	const answer = "\x30\x84\x00\x01"
	tcp := func(expect string) ipvs.Check { return ipvs.Check{TCP: &ipvs.TCPCheck{Send: "x", Expect: expect}} }
	server := serve(t, reply(answer))
	for _, c := range []probeCase{
		{"tcp", tcp("hex:30840001"), server, ""},
		{"other bytes", tcp("hex:3085"), server, "the answer does not match: hex:30840001"},
		{"half a byte", tcp("hex:308"), server, "the answer does not match (hex: needs pairs of hexadecimal digits)..."},
		{"udp", ipvs.Check{UDP: &ipvs.UDPCheck{Send: "x", Expect: `^\x30\x84`}}, servePackets(t, func(string) string { return answer }), ""},
		{"http", ipvs.Check{HTTP: &ipvs.HTTPCheck{Body: "hex:8400"}}, serve(t, reply("HTTP/1.0 200 OK\r\n\r\n"+answer)), ""},
	} {
		c.run(t, New(Config{}))
	}
}
