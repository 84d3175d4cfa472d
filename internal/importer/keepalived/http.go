package keepalived

import (
	"cmp"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// httpCheck reads HTTP_GET or SSL_GET. Each url becomes a check of its own.
func (c *converter) httpCheck(check *statement, p probe) (list []probe) {
	p.name, p.after = "http", 3*time.Second
	c.connections(&p, check)
	name := ""
	for _, s := range check.All("enable_sni", "sni_name") {
		switch {
		case check.Keyword() != "SSL_GET":
			c.ignore(s, "HTTP_GET uses no TLS")
		case s.Keyword() == "sni_name":
			p.sni, name = true, cmp.Or(s.Arg(1), name)
		default:
			if value, ok := c.boolean(s); ok {
				p.sni = value
			}
		}
	}
	for _, u := range check.All("url") {
		one := p
		one.at = u.Line
		if one.HTTP = c.url(u); one.HTTP == nil {
			continue
		}
		if check.Keyword() == "SSL_GET" {
			one.name, one.HTTP.TLS = "https", &ipvs.TLSCheck{Cert: c.clientCertificate()}
			if p.sni {
				one.HTTP.TLS.ServerName = name
			}
		}
		list = append(list, one)
	}
	if len(list) == 0 {
		c.notes.add(Ignored, check.Line, check.Keyword(), "keepalived ignores this check, because it has no url")
		check.MarkAll()
	}
	return list
}

// withHost returns the HTTP check of p with its inherited names: host is the nearest virtualhost, and outer
// that of the virtual server. For SNI, keepalived passes over that of the real server.
func (c *converter) withHost(p probe, host, outer string) *ipvs.HTTPCheck {
	h := *p.HTTP
	h.Host = cmp.Or(h.Host, host)
	if h.TLS == nil {
		return &h
	}
	h.TLS = new(*h.TLS)
	if p.sni {
		h.TLS.ServerName = cmp.Or(h.TLS.ServerName, p.HTTP.Host, p.timings.host, outer)
	}
	if name, _, err := net.SplitHostPort(h.TLS.ServerName); err == nil {
		h.TLS.ServerName = name
	}
	name, _, _ := strings.Cut(h.Host, ":")
	if _, err := netip.ParseAddr(name); h.TLS.ServerName == "" && name != "" && err != nil { // SNI is never an address
		c.notes.add(Differs, p.at, "SSL_GET", "keepalived sends no server name (SNI); here the check sends the virtualhost")
	}
	return &h
}

// url reads the url block of a check. It returns nil if keepalived ignores the block.
func (c *converter) url(u *statement) *ipvs.HTTPCheck {
	h := &ipvs.HTTPCheck{}
	pattern, negative := "", false
	var options []string
	for _, s := range u.Body {
		s.Done = true
		switch s.Keyword() {
		case "path":
			h.Path = s.Arg(1)
		case "virtualhost":
			h.Host = cmp.Or(s.Arg(1), h.Host)
		case "digest":
			if h.MD5 != "" {
				c.ignore(s, "the first digest counts")
			} else {
				h.MD5 = c.digest(s)
			}
		case "status_code":
			h.Status = c.statusCodes(s, h.Status)
		case "regex":
			if list := s.Escaped(); len(list) == 1 {
				pattern = list[0]
			} else {
				c.notes.add(Ignored, s.Line, "regex", "keepalived ignores this line, because it needs one word or quoted text")
			}
		case "regex_options":
			options = append(options, s.Args()...)
		case "regex_no_match":
			negative = true
		case "regex_stack": // tunes PCRE
			s.MarkAll()
			c.drop(s)
		default:
			s.Done = false
		}
	}
	if h.Path == "" {
		c.notes.add(Ignored, u.Line, "url", "keepalived ignores this url, because it has no path")
		u.MarkAll()
		return nil
	}
	if !strings.HasPrefix(h.Path, "/") {
		c.notes.add(Differs, u.Line, "path", "%q does not begin with /; the import adds it", h.Path)
		h.Path = "/" + h.Path
	}
	switch {
	case pattern == "":
		for _, s := range u.All("regex_options", "regex_no_match", "regex_min_offset", "regex_max_offset") {
			c.ignore(s, "the url has no regex")
		}
	case negative:
		h.NotBody = c.regex(u, pattern, options)
	default:
		h.Body = c.regex(u, pattern, options)
	}
	return h
}

// digest returns the MD5 digest in s, or "" if keepalived ignores it.
func (c *converter) digest(s *statement) string {
	text := strings.ToLower(s.Arg(1))
	if len(text) != 32 || strings.Trim(text, "0123456789abcdef") != "" {
		c.notes.add(Ignored, s.Line, "digest", "keepalived ignores this line, because %q is not 32 hexadecimal digits; only the status counts", s.Arg(1))
		return ""
	}
	return text
}

// statusCodes adds the codes in s, like "200-299 301", to list.
func (c *converter) statusCodes(s *statement, list []ipvs.StatusRange) []ipvs.StatusRange {
	for _, word := range s.Args() {
		var r ipvs.StatusRange
		if err := r.UnmarshalText([]byte(word)); err != nil {
			c.notes.add(Ignored, s.Line, "status_code", "keepalived ignores %s", strconv.Quote(word))
			continue
		}
		list = append(list, r)
	}
	slices.SortFunc(list, func(a, b ipvs.StatusRange) int { return cmp.Or(cmp.Compare(a.Low, b.Low), cmp.Compare(a.High, b.High)) })
	var joined []ipvs.StatusRange
	for _, r := range list {
		if n := len(joined); n > 0 && r.Low <= joined[n-1].High+1 {
			joined[n-1].High = max(joined[n-1].High, r.High)
			continue
		}
		joined = append(joined, r)
	}
	return joined
}

// regexFlags are keepalived's options as flags of RE2. Those without a flag do not change what RE2 matches.
var regexFlags = map[string]string{
	"caseless": "i", "multiline": "m", "dotall": "s", "ungreedy": "U",
	"dollar_endonly": "", "utf": "", "never_ucp": "", "no_auto_capture": "", "no_auto_possess": "", "no_dotstar_anchor": "", "no_start_optimize": "",
}

// endsWithDollar matches a pattern whose last character is an anchor.
var endsWithDollar = lazy.MustCompile(`(^|[^\\])(\\\\)*\$$`)

// regex returns the pattern of the url u in the syntax of RE2, or "" if it has no equivalent.
func (c *converter) regex(u *statement, pattern string, options []string) string {
	flags := ""
	for _, word := range options {
		flag, known := regexFlags[word]
		if !known {
			c.notes.add(Lost, u.Line, "regex_options", "%s has no equivalent; check that the regular expression still matches", word)
		}
		flags += flag
	}
	if _, err := regexp.Compile(pattern); err != nil {
		c.notes.add(Lost, u.Line, "regex", "the body is not compared with %q, because RE2 cannot read it: %v", pattern, err)
		return ""
	}
	c.notes.add(Differs, u.Line, "regex", "keepalived also searches the status line and the headers; here the pattern sees only the first 64 KiB of the body")
	if endsWithDollar().MatchString(pattern) && !slices.Contains(options, "multiline") && !slices.Contains(options, "dollar_endonly") {
		pattern = strings.TrimSuffix(pattern, "$") + `\n?$` // PCRE also matches before a last line break
	}
	if flags != "" {
		return "(?" + flags + ")" + pattern
	}
	return pattern
}
