package health

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// servePackets answers each packet to a UDP address of its own; "" = no answer.
func servePackets(t *testing.T, answer func(string) string) netip.AddrPort {
	t.Helper()
	return servePacketsAt(t, "127.0.0.77:0", answer)
}

func servePacketsAt(t *testing.T, address string, answer func(string) string) netip.AddrPort {
	t.Helper()
	conn, err := net.ListenPacket("udp", address)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for packet := make([]byte, 65536); ; {
			n, from, err := conn.ReadFrom(packet)
			if err != nil {
				return
			}
			if text := answer(string(packet[:n])); text != "" {
				_, _ = conn.WriteTo([]byte(text), from)
			}
		}
	}()
	t.Cleanup(func() {
		_ = conn.Close()
		<-done
	})
	return conn.LocalAddr().(*net.UDPAddr).AddrPort()
}

// closedUDP returns an address that answers packets with an ICMP error.
func closedUDP(t *testing.T) netip.AddrPort {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.78:0")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort()
}

func TestUDP(t *testing.T) {
	t.Parallel()
	check := func(expect string, timeout ipvs.Duration) ipvs.Check {
		return ipvs.Check{UDP: &ipvs.UDPCheck{Send: "hex:0102", Expect: expect}, Timeout: timeout}
	}
	upper := func(packet string) string { return "got " + packet }
	silent := func(string) string { return "" }
	for _, c := range []probeCase{
		{"answers", check("^got \x01\x02$", 0), servePackets(t, upper), ""},
		{"answers something else", check("^lost", ample), servePackets(t, upper), `the answer does not match: "got \x01\x02"`},
		{"stalls", check("^got", short), servePackets(t, silent), "timeout after 200ms"},
		{"is silent without expect", check("", short), servePackets(t, silent), ""},
		{"is closed", check("^got", 0), closedUDP(t), "connection refused"},
		{"is closed without expect", check("", 0), closedUDP(t), "connection refused"},
	} {
		c.run(t, New(Config{}))
	}
}

func TestDNS(t *testing.T) {
	answer := func(packet string) string {
		query, answer := new(dns.Msg), new(dns.Msg)
		if query.Unpack([]byte(packet)) != nil {
			return ""
		}
		answer.SetReply(query)
		if query.Question[0].Name != "." {
			answer.Rcode = dns.RcodeNameError
		}
		text, _ := answer.Pack()
		return string(text)
	}
	overTCP := func(c net.Conn) {
		conn := &dns.Conn{Conn: c}
		packet := make([]byte, 4096)
		if n, err := conn.Read(packet); err == nil {
			_, _ = conn.Write([]byte(answer(string(packet[:n]))))
		}
	}
	cut := func(truncated bool) func(string) string {
		return func(packet string) string {
			text := []byte(answer(packet) + "\x00\x00\x01\x00\x01\x00\x00\x00\x09\x00\x04\x0a")
			text[7] = 1 // the number of records
			if truncated {
				text[2] |= 2
			}
			return string(text)
		}
	}
	foreign := func(packet string) string { return "xx" + answer(packet)[2:] }
	garbage := func(string) string { return strings.Repeat("\xc0", 100) }
	udp := ipvs.Check{DNS: &ipvs.DNSCheck{}}
	tcp := ipvs.Check{DNS: &ipvs.DNSCheck{Over: "tcp"}}
	name := ipvs.Check{DNS: &ipvs.DNSCheck{Name: "www.example.org", Type: "A"}}
	within := func(c ipvs.Check) ipvs.Check { c.Timeout = short; return c }
	for _, c := range []probeCase{
		{"answers", udp, servePackets(t, answer), ""},
		{"answers over TCP", tcp, serve(t, overTCP), ""},
		{"is truncated inside a record", udp, servePackets(t, cut(true)), ""},
		{"is cut without saying so", udp, servePackets(t, cut(false)), "the answer is not a DNS message"},
		{"is truncated and fails", name, servePackets(t, cut(true)), "the answer is NXDOMAIN"},
		{"does not know the name", name, servePackets(t, answer), "the answer is NXDOMAIN"},
		{"stalls", within(udp), servePackets(t, func(string) string { return "" }), "timeout after 200ms"},
		{"stalls over TCP", within(tcp), serve(t, stall), "timeout after 200ms"},
		{"drips", within(tcp), serve(t, drip("x")), "timeout after 200ms"},
		{"floods", tcp, serve(t, flood("", "\x00\x0c\x00\x00\x80\x00"+strings.Repeat("\x00", 8))), "the answers do not belong to the query"},
		{"answers other queries", within(udp), servePackets(t, foreign), "timeout after 200ms"},
		{"sends garbage", udp, servePackets(t, garbage), "the answer is not a DNS message"},
		{"is closed", udp, closedUDP(t), "connection refused"},
	} {
		c.run(t, New(Config{}))
	}
}

func TestSMTP(t *testing.T) {
	check := ipvs.Check{SMTP: &ipvs.SMTPCheck{}}
	quick := ipvs.Check{SMTP: &ipvs.SMTPCheck{}, Timeout: short}
	dialog := func(lines ...string) func(net.Conn) {
		return func(c net.Conn) {
			for _, line := range lines {
				_, _ = io.WriteString(c, line)
				_, _ = c.Read(make([]byte, 4096))
			}
		}
	}
	for _, c := range []probeCase{
		{"answers", check, serve(t, dialog("220 mx\r\n", "250-mx\r\n250 SIZE\r\n", "221 bye\r\n")), ""},
		{"knows only HELO", check, serve(t, dialog("220 mx\r\n", "502 what?\r\n", "250 mx\r\n", "221 bye\r\n")), ""},
		{"sends no texts", check, serve(t, dialog("220\r\n", "250-mx\r\n250\r\n", "221\r\n")), ""},
		{"is busy", check, serve(t, dialog("421 too busy\r\n")), `status 421 "too busy", want 220`},
		{"refuses the name", check, serve(t, dialog("220 mx\r\n", "550 no\r\n", "550 no\r\n")), `status 550 "no", want 250`},
		{"stalls", quick, serve(t, stall), "timeout after 200ms"},
		{"drips", quick, serve(t, drip("220 mx")), "timeout after 200ms"},
		{"floods", check, serve(t, flood("220", "x")), "the answer is too long"},
		{"floods with lines", check, serve(t, flood("", "220-x\r\n")), "the answer is too long"},
		{"refuses", check, refusing(t), "connection refused"},
	} {
		c.run(t, New(Config{}))
	}
}

func TestPanic(t *testing.T) {
	c := &panicking{}
	check := ipvs.Check{Name: "exec", Exec: &ipvs.ExecCheck{Run: "x"}}
	trace := New(Config{Commands: c}).Once(t.Context(), check, Target{})
	if trace.Passing || !strings.Contains(trace.Reason, "index out of range") {
		t.Errorf("a panic results in %+v", trace)
	}
}

func TestReasons(t *testing.T) {
	long := reasonOf(errors.New(strings.Repeat("ä\x1b", 100)), 0)
	if len(long) > maxReason || strings.ContainsAny(long, "\x1b\ufffd") || !strings.HasSuffix(long, "...") {
		t.Errorf("a long reason becomes %q", long)
	}
}
