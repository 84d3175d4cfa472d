package keepalived

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// httpCheck reads HTTP_GET or SSL_GET. Each url becomes a check of its own.
func (c checks) httpCheck(r *server, s *statement, p probe) {
	p.name, p.after = "http", 3*defaultRetryAfter
	var tls *ipvs.TLSCheck
	if s.keyword() == "SSL_GET" {
		p.name, tls = "https", &ipvs.TLSCheck{}
	}
	sni := false
	for _, inner := range s.body {
		inner.done = true
		switch inner.keyword() {
		case "nb_get_retry":
			if n, ok := c.number(inner, 0, 1<<31, false); ok {
				p.timings.retries = &n
			}
		case "enable_sni":
			sni, _ = c.boolean(inner)
		case "sni_name":
			sni = true
			if tls != nil {
				tls.ServerName = inner.arg(1)
			}
		case "url", "http_protocol", "fast_recovery", "tls_compliant":
			// urls need the other settings; the rest has no effect on the result
		default:
			inner.done = c.connection(&p, inner)
		}
	}
	urls := s.all("url")
	if len(urls) == 0 {
		c.notes.add(Ignored, s.line, s.keyword(), "keepalived ignores this check, because it has no url")
	}
	for _, u := range urls {
		one := p
		one.at = u.line
		one.HTTP = c.url(u)
		if one.HTTP == nil {
			continue
		}
		if tls != nil {
			own := *tls
			if sni && own.ServerName == "" {
				own.ServerName = cmp.Or(one.HTTP.Host, p.timings.host, r.timings.host)
			}
			one.HTTP.TLS = &own
		}
		r.probes = append(r.probes, one)
	}
}

// url reads the url block of a check. It returns nil if keepalived ignores the block.
func (c checks) url(u *statement) *ipvs.HTTPCheck {
	h := &ipvs.HTTPCheck{}
	pattern, options, negative := "", "", false
	for _, s := range u.body {
		s.done = true
		switch s.keyword() {
		case "path":
			h.Path = s.arg(1)
		case "virtualhost":
			h.Host = s.arg(1)
		case "digest":
			h.MD5 = c.digest(s)
		case "status_code":
			h.Status = c.statusCodes(s, h.Status)
		case "regex":
			if list := s.escaped(); len(list) == 1 {
				pattern = list[0]
			} else {
				c.notes.add(Ignored, s.line, "regex", "keepalived ignores this line, because it needs one word or quoted text")
			}
		case "regex_options":
			options = c.regexOptions(s)
		case "regex_no_match":
			negative = true
		case "regex_stack", "tls_compliant": // tuning
		default:
			s.done = false
		}
	}
	if h.Path == "" {
		c.notes.add(Ignored, u.line, "url", "keepalived ignores this url, because it has no path")
		return nil
	}
	if !strings.HasPrefix(h.Path, "/") {
		c.notes.add(Differs, u.line, "path", "%q does not begin with /; the import adds it", h.Path)
		h.Path = "/" + h.Path
	}
	if pattern != "" {
		pattern = options + pattern
		if negative {
			h.NotBody = pattern
		} else {
			h.Body = pattern
		}
	}
	return h
}

// digest returns the MD5 digest in s, or "" if keepalived ignores it.
func (c checks) digest(s *statement) string {
	text := strings.ToLower(s.arg(1))
	if len(text) != 32 || strings.Trim(text, "0123456789abcdef") != "" {
		c.notes.add(Ignored, s.line, "digest", "keepalived ignores this line, because %q is not 32 hexadecimal digits; only the status counts", s.arg(1))
		return ""
	}
	return text
}

// statusCodes adds the codes in s, like "200-299 301", to list.
func (c checks) statusCodes(s *statement, list []ipvs.StatusRange) []ipvs.StatusRange {
	for _, word := range s.args() {
		var r ipvs.StatusRange
		if err := r.UnmarshalText([]byte(word)); err != nil {
			c.notes.add(Ignored, s.line, "status_code", "keepalived ignores %s", strconv.Quote(word))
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

// regexOptions returns the options in Go syntax, such as "(?is)".
func (c checks) regexOptions(s *statement) string {
	flags := ""
	for _, word := range s.args() {
		flag := map[string]string{"caseless": "i", "multiline": "m", "dotall": "s", "ungreedy": "U"}[word]
		if flag == "" {
			c.notes.add(Lost, s.line, "regex_options", "%s has no equivalent; check that the regular expression still matches", word)
		}
		flags += flag
	}
	if flags == "" {
		return ""
	}
	return "(?" + flags + ")"
}
