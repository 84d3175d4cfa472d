package keepalived

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// probe is a health check of one real server. Address and Port of the check are set even if they are
// those of the server.
type probe struct {
	ipvs.Check
	at      line
	name    string // preferred name
	timings timings
	retries int64         // default
	after   time.Duration // default delay before a retry; 0 = the interval

	bindto  netip.Addr
	sni     bool     // of SSL_GET
	command []string // of MISC_CHECK
	dynamic bool     // its exit status is a weight
}

// readCheck reads a check of r. It returns false for other statements.
func (c *converter) readCheck(r *server, s *statement) bool {
	p := probe{at: s.Line, retries: 1, after: time.Second}
	p.Address, p.Port = r.addr.Addr(), r.addr.Port()
	switch s.Keyword() {
	case "TCP_CHECK":
		p.name, p.TCP = "tcp", &ipvs.TCPCheck{}
		c.connections(&p, s)
		r.probes = append(r.probes, p)
	case "PING_CHECK":
		p.name, p.Ping = "ping", &ipvs.PingCheck{}
		c.connections(&p, s)
		r.probes = append(r.probes, p)
	case "HTTP_GET", "SSL_GET":
		r.probes = append(r.probes, c.httpCheck(s, p)...)
	case "DNS_CHECK":
		r.probes = append(r.probes, c.dnsCheck(s, p))
	case "UDP_CHECK":
		r.probes = append(r.probes, c.udpCheck(s, p))
	case "SMTP_CHECK":
		r.probes = append(r.probes, c.smtpCheck(s, p)...)
	case "MISC_CHECK":
		r.probes = append(r.probes, c.miscCheck(s, p)...)
	case "FILE_CHECK":
		c.notes.add(Lost, s.Line, "FILE_CHECK", "there is no check of a file; use an exec check whose command prints weight=N%%, or ipvs-ha destination set --weight")
		s.MarkAll()
	case "BFD_CHECK":
		c.notes.add(Lost, s.Line, "BFD_CHECK", "there is no BFD; use a ping or tcp check with a short interval")
		s.MarkAll()
	default:
		return false
	}
	return true
}

// connections reads the settings in check that all kinds have. It reports whether one of them is about the
// connection, and not about the schedule.
func (c *converter) connections(p *probe, check *statement) (found bool) {
	for _, s := range check.Body {
		if c.connection(p, s) {
			s.Done, found = true, true
		} else if p.timings.read(c, s) {
			s.Done, found = true, found || s.Keyword() == "connect_timeout"
		}
	}
	return found
}

// connection reads where a check connects from and to. It returns false for other statements.
func (c *converter) connection(p *probe, s *statement) bool {
	switch s.Keyword() {
	case "connect_ip":
		if a, ok := c.checkAddress(s, p.bindto); ok {
			p.Address = a
		}
	case "bindto":
		if a, ok := c.checkAddress(s, p.Address); ok {
			p.bindto = a
		}
	case "connect_port":
		if p.Ping != nil {
			c.ignore(s, "a ping has no port")
		} else if n, ok := c.number(s, 1, 65535, false); ok {
			p.Port = uint16(n)
		}
	case "fwmark":
		if p.Ping != nil {
			c.ignore(s, "its pings have no mark")
		} else if n, ok := c.number(s, 0, 1<<32-1, false); ok {
			p.Mark = uint32(n)
		}
	case "bind_if":
		if name := s.Arg(1); name == "" || len(name) > 15 {
			c.ignore(s, "the name of an interface has 1 to 15 characters")
		} else {
			p.Network = c.network(name)
		}
	default:
		return false
	}
	return true
}

// checkAddress reads one end of a check's connection. other is the other end, if it is known.
func (c *converter) checkAddress(s *statement, other netip.Addr) (netip.Addr, bool) {
	a, ok := hostPort(s.Arg(1), "")
	switch {
	case !ok:
		c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores this line, because %q is not an address", s.Arg(1))
	case other.IsValid() && other.Is4() != a.Addr().Is4():
		c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived cannot use %s, because %s has another address family", a.Addr(), other)
		ok = false
	}
	return a.Addr(), ok
}

// ignore notes why keepalived ignores s.
func (c *converter) ignore(s *statement, reason string) {
	c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores this line, because %s", reason)
	s.MarkAll()
}

// dnsTypes are the record types that keepalived asks for.
var dnsTypes = []string{"A", "NS", "CNAME", "SOA", "MX", "TXT", "AAAA", "RRSIG", "DNSKEY"}

func (c *converter) dnsCheck(check *statement, p probe) probe {
	p.name, p.DNS, p.retries, p.after = "dns", &ipvs.DNSCheck{}, 3, 0
	c.connections(&p, check)
	for _, s := range check.All("type") {
		if kind := strings.ToUpper(s.Arg(1)); slices.Contains(dnsTypes, kind) {
			p.DNS.Type = kind
		} else {
			c.ignore(s, "it knows only the types "+joinWords(dnsTypes))
		}
	}
	for _, s := range check.All("name") {
		switch name := s.Arg(1); {
		case p.DNS.Name != "":
			c.ignore(s, "the first name counts")
		case name != "." && strings.HasPrefix(name, ".") || strings.Contains(name, ".."):
			c.ignore(s, "the name has an empty label")
		default:
			p.DNS.Name = name
		}
	}
	return p
}

// defaultHelo is keepalived's. Some servers refuse a name without a domain.
const defaultHelo = "smtpchecker.keepalived.org"

// smtpCheck returns a check for each host block, and one for the connection settings outside them.
func (c *converter) smtpCheck(check *statement, p probe) (list []probe) {
	p.name, p.SMTP = "smtp", &ipvs.SMTPCheck{Helo: defaultHelo}
	for _, s := range check.All("helo_name") {
		if name := s.Arg(1); name != "" {
			p.SMTP.Helo = name
		} else {
			c.ignore(s, "the name is missing")
		}
	}
	hosts, outer := check.All("host"), p
	if c.connections(&outer, check) || len(hosts) == 0 {
		list = append(list, outer)
	}
	p.timings = outer.timings
	p.timings.timeout = nil
	for _, s := range hosts {
		host := p
		host.at = s.Line
		c.connections(&host, s)
		list = append(list, host)
	}
	return list
}
