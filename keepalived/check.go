package keepalived

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"strconv"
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
}

// readCheck reads a check of r. It returns false for other statements.
func (c checks) readCheck(r *server, s *statement) bool {
	p := probe{at: s.line, retries: 1, after: time.Second}
	p.Address, p.Port = r.addr.Addr(), r.addr.Port()
	switch s.keyword() {
	case "TCP_CHECK":
		p.name, p.TCP = "tcp", &ipvs.TCPCheck{}
	case "HTTP_GET", "SSL_GET":
		c.httpCheck(r, s, p)
		return true
	case "DNS_CHECK":
		p.name, p.DNS, p.retries, p.after = "dns", &ipvs.DNSCheck{}, 3, 0
	case "PING_CHECK":
		p.name, p.Ping = "ping", &ipvs.PingCheck{}
	case "UDP_CHECK":
		p.name, p.UDP = "udp", &ipvs.UDPCheck{}
	case "SMTP_CHECK":
		p.name, p.SMTP = "smtp", &ipvs.SMTPCheck{}
	case "MISC_CHECK":
		p.name, p.Exec, p.retries = "exec", &ipvs.ExecCheck{}, 0
	case "FILE_CHECK":
		c.notes.add(Lost, s.line, "FILE_CHECK", "there is no check of a file; use an exec check whose command prints weight=N%%, or ipvs-ha destination set --weight")
		markAll(s)
		return true
	case "BFD_CHECK":
		c.notes.add(Lost, s.line, "BFD_CHECK", "there is no BFD; use a ping or tcp check with a short interval")
		markAll(s)
		return true
	default:
		return false
	}
	for _, inner := range s.body {
		inner.done = true
		if !c.connection(&p, inner) && !c.checkSetting(&p, inner) {
			inner.done = false
		}
	}
	if p.Exec != nil && !c.completeExec(r, s, &p) {
		return true
	}
	r.probes = append(r.probes, p)
	return true
}

// connection reads a setting that all checks have. It returns false for other statements.
func (c checks) connection(p *probe, s *statement) bool {
	if p.timings.read(c.converter, s) {
		return true
	}
	switch s.keyword() {
	case "connect_ip":
		if a, ok := hostPort(s.arg(1), ""); ok {
			p.Address = a.Addr()
		} else {
			c.notes.add(Ignored, s.line, "connect_ip", "keepalived ignores this line, because %q is not an address", s.arg(1))
		}
	case "connect_port":
		if n, ok := c.number(s, 1, 65535, false); ok {
			p.Port = uint16(n)
		}
	case "fwmark":
		if n, ok := c.number(s, 0, 1<<32-1, false); ok {
			p.Mark = uint32(n)
		}
	case "bind_if":
		p.Network = c.network(s.arg(1))
	case "bindto":
		c.notes.add(Differs, s.line, "bindto", "the host's routes decide the source address of checks; to choose the interface, set network")
	default:
		return false
	}
	return true
}

// checkSetting reads a setting of one kind of check. It returns false for other statements.
func (c checks) checkSetting(p *probe, s *statement) bool {
	switch keyword := s.keyword(); {
	case keyword == "type" && p.DNS != nil:
		p.DNS.Type = s.arg(1)
	case keyword == "name" && p.DNS != nil:
		p.DNS.Name = s.arg(1)
	case keyword == "helo_name" && p.SMTP != nil:
		p.SMTP.Helo = s.arg(1)
	case keyword == "host" && p.SMTP != nil:
		for _, inner := range s.body {
			inner.done = c.connection(p, inner)
		}
	case keyword == "payload" && p.UDP != nil:
		p.UDP.Send = ipvs.Payload("hex:" + octets(s.args()))
	case keyword == "require_reply" && p.UDP != nil:
		p.UDP.Expect = "^"
		if s.rest() != "" {
			c.notes.add(Lost, s.line, "require_reply", "the check passes with any answer; to compare the answer, set expect to a regular expression, and test the check with the server")
		}
	case p.Exec != nil:
		return c.execSetting(p, s)
	default:
		return false
	}
	return true
}

// octets joins hexadecimal numbers. A digit that is left over at the end of a word is an octet.
func octets(words []string) string {
	var b strings.Builder
	for _, word := range words {
		if n := len(word) - 1; n%2 == 0 {
			word = word[:n] + "0" + word[n:]
		}
		b.WriteString(word)
	}
	return strings.ToLower(b.String())
}

// checksOf returns the names of the checks of r, which is d in a service of v, and defines them.
func (c checks) checksOf(v *virtual, r *server, d ipvs.Destination) ipvs.CheckNames {
	var names []string
	for _, p := range r.probes {
		if len(names) == ipvs.MaxServiceChecks {
			c.notes.add(Lost, p.at, r.keyword(), "a destination has at most %d checks; the others are left out", ipvs.MaxServiceChecks)
			break
		}
		if name := c.define(p, p.timings.over(r.timings).over(v.timings), d.Addr); name != "" {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return ipvs.CheckNamesOf(names...)
}

// define returns the name of the definition of p for the destination at addr, or "" if there can be
// none.
func (c checks) define(p probe, t timings, addr netip.AddrPort) string {
	check := p.Check
	if check.HTTP != nil && check.HTTP.Host == "" && t.host != "" {
		http := *check.HTTP
		http.Host = t.host
		check.HTTP = &http
	}
	if check.Address == addr.Addr() {
		check.Address = netip.Addr{}
	}
	if check.Port == addr.Port() || check.Ping != nil || check.Exec != nil {
		check.Port = 0
	}
	if check.Exec != nil {
		check.Address = netip.Addr{}
	}
	if check.Port == 0 && addr.Port() == 0 && check.Ping == nil && check.Exec == nil {
		c.notes.add(Lost, p.at, p.name, "the check is left out, because neither the check nor the real server has a port; add connect_port")
		return ""
	}
	c.setTimings(&check, p, t)
	return c.nameOf(check, p)
}

// setTimings writes all timings, because the defaults differ from keepalived's.
func (c checks) setTimings(check *ipvs.Check, p probe, t timings) {
	interval, timeout := defaultInterval, defaultTimeout
	if t.interval != nil {
		interval = *t.interval
	}
	if check.Exec != nil {
		timeout = interval
		if p.timings.timeout != nil && *p.timings.timeout > 0 {
			timeout = *p.timings.timeout
		}
	} else if t.timeout != nil {
		timeout = *t.timeout
	}
	retries, after := p.retries, cmp.Or(p.after, interval)
	if t.retries != nil {
		retries = *t.retries
	}
	if t.retryAfter != nil {
		after = *t.retryAfter
	}
	check.Interval = c.between(p, "delay_loop", interval, 200*time.Millisecond, time.Hour)
	check.Timeout = c.between(p, "connect_timeout", timeout, 10*time.Millisecond, time.Minute)
	check.Rise = 1
	check.Fall = int(min(retries+1, 100))
	if retries > 0 {
		check.Retry = min(max(ipvs.Duration(after), ipvs.Duration(100*time.Millisecond)), check.Interval)
	}
}

// between clamps a duration to the range that a check can have.
func (c checks) between(p probe, keyword string, d, low, high time.Duration) ipvs.Duration {
	limited := min(max(d, low), high)
	if limited != d {
		c.notes.add(Differs, p.at, keyword, "%s becomes %s, because the value must be from %s to %s", ipvs.Duration(d), ipvs.Duration(limited), ipvs.Duration(low), ipvs.Duration(high))
	}
	return ipvs.Duration(limited)
}

// nameOf returns the name of the definition that equals check. Equal checks have one definition.
func (c checks) nameOf(check ipvs.Check, p probe) string {
	text, err := json.Marshal(check)
	if err != nil {
		return ""
	}
	if name, known := c.checkNames[string(text)]; known {
		return name
	}
	if len(c.doc.Checks) == ipvs.MaxChecks {
		c.notes.add(Lost, p.at, p.name, "the check is left out, because a table has at most %d", ipvs.MaxChecks)
		return ""
	}
	check.Name = p.name
	for n := 2; c.usedNames[check.Name]; n++ {
		check.Name = p.name + "-" + strconv.Itoa(n)
	}
	if err := check.Validate(); err != nil {
		c.notes.add(Lost, p.at, p.name, "the check is left out, because it is not valid here: %v", err)
		check.Name = ""
	} else {
		c.usedNames[check.Name] = true
		c.doc.Checks = append(c.doc.Checks, check)
	}
	c.checkNames[string(text)] = check.Name
	return check.Name
}
