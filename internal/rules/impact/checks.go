package impact

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var (
	// plainEscape finds escapes that YAML has left alone, because they had no double quotes.
	plainEscape = lazy.MustCompile(`\\x[[:xdigit:]]{2}|\\[rn]$`)
	// widenedByte finds what YAML makes of "\x84", and of "\xff" in binary data: characters of two bytes.
	widenedByte = lazy.MustCompile(`(?s)[\x80-\x9f]|[\x00-\x08].*[\xa0-\xff]|[\xa0-\xff].*[\x00-\x08]`)
)

// oddChecks warns of slips in new and changed checks. Validation cannot refuse them: stored tables may have them.
func oddChecks(old, next ipvs.Checks) []api.Warning {
	var w warnings
	for _, c := range next {
		if have, _ := old.Find(c.Name); !have.Equal(c) {
			if text := oddity(c); text != "" {
				w.add(name(c.Name), api.Warning{Code: OddCheck, Message: text})
			}
		}
	}
	return w.list("check")
}

// oddity describes the first slip in c, or returns "".
func oddity(c ipvs.Check) string {
	switch h := c.HTTP; {
	case c.TCP != nil:
		return cmp.Or(oddPayload(c.TCP.Send), oddPattern("expect", c.TCP.Expect))
	case c.UDP != nil:
		return cmp.Or(oddPayload(c.UDP.Send), oddPattern("expect", c.UDP.Expect))
	case h == nil:
		return ""
	case h.Method == http.MethodHead && h.Body+h.NotBody+h.MD5 != "":
		return "the answer to HEAD has no body to test; use GET"
	default:
		return cmp.Or(oddPattern("body", h.Body), oddPattern("not_body", h.NotBody))
	}
}

func oddPayload(p ipvs.Payload) string {
	switch {
	case widenedByte().MatchString(string(p)):
		return `send is UTF-8 text, in which each of \x80 to \xff becomes two bytes; for binary data, write hex: and the digits`
	case plainEscape().MatchString(string(p)) && !strings.ContainsAny(string(p), "\r\n"):
		return `send has a backslash that is sent as it is; put \r and \n in double quotes, and write bytes as hex: and the digits`
	}
	return ""
}

func oddPattern(key, pattern string) string {
	if _, err := ipvs.Payload(pattern).Bytes(); err != nil || strings.HasPrefix(pattern, "^hex:") {
		return key + ` is matched as text, not as bytes; write only hex: and pairs of digits, or a pattern such as '^\x30\x84'`
	}
	return ""
}
