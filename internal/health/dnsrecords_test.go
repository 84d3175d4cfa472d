package health

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// answerWith returns a server's function that gives every query these records, compressed and cut to size bytes.
func answerWith(t *testing.T, size int, lines ...string) func(string) string {
	t.Helper()
	var records []dns.RR
	for _, line := range lines {
		r, err := dns.NewRR(line)
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, r)
	}
	return func(packet string) string {
		query := new(dns.Msg)
		if query.Unpack([]byte(packet)) != nil {
			return ""
		}
		answer := new(dns.Msg).SetReply(query)
		answer.Answer = records
		answer.Truncate(size)
		answer.Compress = true
		text, _ := answer.Pack()
		return string(text)
	}
}

func TestDNSRecords(t *testing.T) {
	const mismatch = "the answer does not match: "
	for _, c := range []struct{ kind, expect, records, want string }{
		{"A", "", "w.org. A 192.0.2.1", ""},
		{"A", "", "", "the answer has no A record"},
		{"", "", "", "the answer has no SOA record"},
		{"A", "", "W.ORG. CNAME b.org.|c.org. A 192.0.2.1|B.org. CNAME c.org.", ""},
		{"A", "", "w.org. CNAME b.org.", `the answer has no A record, only a CNAME to "b.org."`},
		{"A", "", "w.org. CNAME b.org.|c.org. A 192.0.2.1", `the answer has no A record, only a CNAME to "b.org."`},
		{"A", "", "w.org. CNAME b.org.|b.org. CNAME w.org.", "the answer has a loop of CNAME records..."},
		{"A", "", "b.org. A 192.0.2.1", `the answer has no A record for the name, but A for "b.org."`},
		{"A", "", "w.org. AAAA ::1", `the answer has no A record for the name, but AAAA for "w.org."`},
		{"A", "", "w.org. CH A 192.0.2.1", "the answer has no A record..."},
		{"A", "", "w.org. A", "the answer has no A record..."},
		{"ANY", "", "w.org. MX 1 b.org.", ""},
		{"ANY", "", "", "the answer has no ANY record"},
		{"A", "192.0.2.1", "", "the answer has no A record"},
		{"A", "192.0.2.1", "w.org. A 192.0.2.2|w.org. A 192.0.2.1", ""},
		{"A", "192.0.2.1", "w.org. A 192.0.2.10|b.org. A 192.0.2.1", mismatch + `"192.0.2.10"`},
		{"A", "192.0.2.1", "w.org. A 1.0.0.4|w.org. A 1.0.0.3|w.org. A 1.0.0.2|w.org. A 1.0.0.1", mismatch + `"1.0.0.1", "1.0.0.2", "1.0.0.3" and 1 more`},
		{"AAAA", "2001:0DB8:0:0::01", "w.org. AAAA 2001:db8::1", ""},
		{"AAAA", "::ffff:c000:201", "w.org. AAAA ::ffff:192.0.2.1", ""},
		{"AAAA", "2001:db8::1", "w.org. AAAA 2001:db8::2", mismatch + `"2001:db8::2"`},
		{"CNAME", "B.org", "w.org. CNAME b.ORG.", ""},
		{"CNAME", "c.org", "w.org. CNAME b.org.|b.org. CNAME c.org.", mismatch + `"b.org."`},
		{"NS", "b.org.", "w.org. NS b.org.", ""},
		{"PTR", "b.org", "w.org. PTR b.org.", ""},
		{"MX", "b.org", "w.org. MX 10 b.org.", ""},
		{"MX", ".", "w.org. MX 0 .", ""},
		{"MX", "b.org", "w.org. MX 10 ab.org.", mismatch + `"ab.org."`},
		{"SRV", "b.org", "w.org. SRV 0 5 389 b.org.", ""},
		{"TXT", "v=spf1 +mx", `w.org. TXT "other"|w.org. TXT "v=spf1 " "+mx"`, ""},
		{"TXT", `"a" "b"`, `w.org. TXT "a" "b"`, ""},
		{"TXT", `ä"1\234`, `w.org. TXT "\195\164\"1\\234"`, ""},
		{"TXT", "ok", `w.org. TXT "not ok"|w.org. TXT "OK"`, mismatch + `"OK", "not ok"`},
		{"TXT", "ok", `w.org. TXT "\027[2J\010` + strings.Repeat("x", 200) + `"`, mismatch + `"\x1b[2J\nxxx...`},
	} {
		check := ipvs.Check{DNS: &ipvs.DNSCheck{Name: "w.org", Type: c.kind, RequireAnswer: c.expect == "", Expect: c.expect}}
		records := strings.FieldsFunc(c.records, func(r rune) bool { return r == '|' })
		server := servePackets(t, answerWith(t, dns.MinMsgSize, records...))
		probeCase{fmt.Sprintf("%s %s in %.60s", c.kind, c.expect, c.records), check, server, c.want}.run(t, New(Config{}))
	}
	escaped := ipvs.Check{DNS: &ipvs.DNSCheck{Name: "a@w.org", Type: "A", RequireAnswer: true}}
	probeCase{"escaped name", escaped, servePackets(t, answerWith(t, dns.MinMsgSize, `a\@w.org. A 192.0.2.1`)), ""}.run(t, New(Config{}))
}

func TestDNSReferral(t *testing.T) {
	ns, soa := &dns.NS{Hdr: dns.RR_Header{Rrtype: dns.TypeNS}}, &dns.SOA{Hdr: dns.RR_Header{Rrtype: dns.TypeSOA}}
	for want, authority := range map[string][]dns.RR{
		"the answer has no A record, only a referral to other servers": {ns},
		"the answer has no A record":                                   {ns, soa},
	} {
		if err := (wantedRecord{name: "w.org.", kind: dns.TypeA}).findIn(&dns.Msg{Ns: authority}); fmt.Sprint(err) != want {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// serveBoth serves UDP and TCP on one port. It has an address of its own, where that UDP port is free.
func serveBoth(t *testing.T, overUDP func(string) string, overTCP func(net.Conn)) netip.AddrPort {
	t.Helper()
	server := serveAt(t, "127.0.0.78", overTCP)
	return servePacketsAt(t, server.String(), overUDP)
}

func TestDNSRecordsTruncated(t *testing.T) {
	var records []string
	for i := range 100 {
		records = append(records, fmt.Sprintf("w.org. A 192.0.2.%d", i))
	}
	cut, whole := answerWith(t, dns.MinMsgSize, records...), answerWith(t, dns.MaxMsgSize, records...)
	overTCP := func(c net.Conn) {
		conn, packet := &dns.Conn{Conn: c}, make([]byte, 4096)
		if n, err := conn.Read(packet); err == nil {
			_, _ = conn.Write([]byte(whole(string(packet[:n]))))
		}
	}
	expect := func(value string) ipvs.Check {
		return ipvs.Check{DNS: &ipvs.DNSCheck{Name: "w.org", Type: "A", Expect: value}}
	}
	cases := []probeCase{
		{"has it in the first part", expect("192.0.2.1"), servePacketsAt(t, "127.0.0.79:0", cut), ""},
		{"has it over TCP", expect("192.0.2.99"), serveBoth(t, cut, overTCP), ""},
		{"lacks it over TCP", expect("192.0.2.100"), serveBoth(t, cut, overTCP), `the answer does not match: "192.0.2.0", "192.0.2.1", "192.0.2.10" and 97 more`},
		{"has no TCP", expect("192.0.2.99"), servePacketsAt(t, "127.0.0.79:0", cut), "the answer is truncated, and over TCP: connection refused"},
	}
	for _, c := range cases {
		c.run(t, New(Config{}))
	}
	if got := reasonOf(afterTruncation(os.ErrDeadlineExceeded), time.Second); got != "the answer is truncated, and over TCP: timeout" {
		t.Errorf("a timeout over TCP: %s", got)
	}
	if !isLocal(afterTruncation(syscall.EMFILE)) {
		t.Error("a lack of descriptors counts against the server")
	}
}
