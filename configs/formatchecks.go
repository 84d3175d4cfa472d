package configs

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// writeChecks writes one line for each definition.
func writeChecks(b *bytes.Buffer, checks ipvs.Checks) {
	if len(checks) == 0 {
		return
	}
	b.WriteString("checks:\n")
	for _, c := range checks {
		fmt.Fprintf(b, "  %s: %s\n", plainOrQuoted(c.Name), inline(checkPairs(c)))
	}
}

func checkPairs(c ipvs.Check) pairs {
	var p pairs
	p.add(kindPairs(c))
	p.optional("interval", c.Interval != 0, c.Interval)
	p.optional("timeout", c.Timeout != 0, c.Timeout)
	p.optional("retry_interval", c.Retry != 0, c.Retry)
	p.optional("rise", c.Rise != 0, c.Rise)
	p.optional("fall", c.Fall != 0, c.Fall)
	p.optional("address", c.Address.IsValid(), strconv.Quote(c.Address.String()))
	p.optional("port", c.Port != 0, c.Port)
	p.optional("network", c.Network != "", strconv.Quote(c.Network))
	p.optional("source", c.Source != "", plainOrQuoted(c.Source))
	p.optional("mark", c.Mark != 0, c.Mark)
	p.optional("through", c.Through != ipvs.ThroughServer, string(c.Through))
	return p
}

// kindPairs returns the kind of c as a key, and the settings of that kind as its value.
func kindPairs(c ipvs.Check) (kind, settings string) {
	var p pairs
	switch {
	case c.TCP != nil:
		p.text("send", string(c.TCP.Send))
		p.text("expect", c.TCP.Expect)
	case c.TLS != nil:
		p = tlsPairs(*c.TLS)
	case c.HTTP != nil:
		p = httpPairs(*c.HTTP)
	case c.GRPC != nil:
		p.text("service", c.GRPC.Service)
		p.text("host", c.GRPC.Host)
		p.tls(c.GRPC.TLS)
	case c.DNS != nil:
		p.text("name", c.DNS.Name)
		p.text("type", c.DNS.Type)
		p.text("over", c.DNS.Over)
		p.optional("require_answer", c.DNS.RequireAnswer, true)
		p.text("expect", c.DNS.Expect)
	case c.UDP != nil:
		p.text("send", string(c.UDP.Send))
		p.text("expect", c.UDP.Expect)
	case c.SMTP != nil:
		p.text("helo", c.SMTP.Helo)
	case c.Exec != nil:
		p.add("run", plainOrQuoted(c.Exec.Run))
		p.optional("args", len(c.Exec.Args) > 0, quotedList(c.Exec.Args))
		p.optional("absolute_weight", c.Exec.AbsoluteWeight, true)
	}
	return c.Kind(), inline(p)
}

func tlsPairs(c ipvs.TLSCheck) pairs {
	var p pairs
	p.text("server_name", c.ServerName)
	p.optional("verify", c.Verify, true)
	p.optional("ca", c.CA != "", plainOrQuoted(c.CA))
	p.optional("cert", c.Cert != "", plainOrQuoted(c.Cert))
	p.optional("alpn", len(c.ALPN) > 0, quotedList(c.ALPN))
	return p
}

func httpPairs(c ipvs.HTTPCheck) pairs {
	var p pairs
	p.text("path", c.Path)
	p.text("method", c.Method)
	p.text("host", c.Host)
	if len(c.Headers) > 0 {
		var headers pairs
		for _, name := range slices.Sorted(maps.Keys(c.Headers)) {
			headers.add(strconv.Quote(name), strconv.Quote(c.Headers[name]))
		}
		p.add("headers", inline(headers))
	}
	if len(c.Status) > 0 {
		p.add("status", "["+shorten.Join(c.Status, ", ", ipvs.StatusRange.String)+"]")
	}
	p.text("body", c.Body)
	p.text("not_body", c.NotBody)
	p.text("md5", c.MD5)
	p.tls(c.TLS)
	return p
}

func healthPairs(h ipvs.Health) pairs {
	var p pairs
	p.optional("quorum", h.Quorum != 0, h.Quorum)
	p.optional("hysteresis", h.Hysteresis != 0, h.Hysteresis)
	p.optional("fail_open", h.FailOpen != 0, h.FailOpen)
	p.optional("slow_start", h.SlowStart != 0, h.SlowStart)
	p.optional("when_down", h.WhenDown != ipvs.WhenDownAuto, string(h.WhenDown))
	p.optional("remove_after", h.RemoveAfter != 0, h.RemoveAfter)
	return p
}

// text adds a quoted string, unless it is empty.
func (p *pairs) text(key, value string) { p.optional(key, value != "", strconv.Quote(value)) }

func (p *pairs) tls(c *ipvs.TLSCheck) {
	if c != nil {
		p.add("tls", inline(tlsPairs(*c)))
	}
}

func quotedList(texts []string) string {
	return "[" + shorten.Join(texts, ", ", strconv.Quote) + "]"
}

// plainOrQuoted returns a name that CheckCheckName accepts, in quotes if YAML could read it as something
// other than a string.
func plainOrQuoted(name string) string {
	if plainName().MatchString(name) && name != "null" {
		return name
	}
	return strconv.Quote(name)
}

var plainName = lazy.MustCompile(`^[a-z][a-z0-9._-]*$`)

func checkList(names ipvs.CheckNames) string {
	return "[" + shorten.Join(names.List(), ", ", plainOrQuoted) + "]"
}
