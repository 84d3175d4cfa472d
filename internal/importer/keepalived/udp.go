package keepalived

import (
	"fmt"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// defaultPayload is what keepalived sends without a payload. Some servers ignore an empty datagram.
	defaultPayload = "keepalived check - keepalived ch"
	hexDigits      = "0123456789abcdef"
	maxRepeat      = 1000 // of RE2
)

func (c *converter) udpCheck(check *statement, p probe) probe {
	p.name, p.UDP = "udp", &ipvs.UDPCheck{Send: defaultPayload}
	c.connections(&p, check)
	for _, s := range check.All("payload") {
		if digits := c.octets(s, hexDigits); digits != "" {
			p.UDP.Send = ipvs.Payload("hex:" + digits)
		}
	}
	reply := ""
	for _, s := range check.All("require_reply") {
		if p.UDP.Expect = "^"; s.Count() > 0 {
			reply = c.octets(s, hexDigits+"x")
		}
	}
	if p.UDP.Expect == "" {
		c.notes.add(Differs, check.Line, "UDP_CHECK", "keepalived takes silence as a success. Here it fails if the host has stopped answering pings or, on a network of the director, ARP")
	}
	if reply != "" {
		p.UDP.Expect = "^" + bytePattern(reply) + c.replyLength(check, len(reply)/2)
		return p
	}
	for _, s := range check.All("min_reply_length", "max_reply_length") {
		c.ignore(s, "require_reply has no bytes")
	}
	return p
}

// octets joins the hexadecimal numbers in s. A digit that is left over at the end of a word is an octet.
// It returns "" if there are other characters than those in digits.
func (c *converter) octets(s *statement, digits string) string {
	var b strings.Builder
	for _, word := range strings.Fields(strings.ToLower(s.Rest())) {
		if n := len(word) - 1; n%2 == 0 {
			word = word[:n] + "0" + word[n:]
		}
		b.WriteString(word)
	}
	if b.Len() == 0 || strings.Trim(b.String(), digits) != "" {
		c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores %q, because it is not hexadecimal", s.Rest())
		return ""
	}
	return b.String()
}

// bytePattern returns a regular expression for pairs of hexadecimal digits, in which x is any digit.
func bytePattern(digits string) string {
	var b strings.Builder
	for ; digits != ""; digits = digits[2:] {
		switch high, low := digits[0], digits[1]; {
		case low == 'x' && high == 'x':
			b.WriteString(`[\x00-\xff]`)
		case low == 'x':
			fmt.Fprintf(&b, `[\x%c0-\x%cf]`, high, high)
		case high == 'x':
			b.WriteString("[")
			for _, high := range hexDigits {
				fmt.Fprintf(&b, `\x%c%c`, high, low)
			}
			b.WriteString("]")
		default:
			b.WriteString(`\x` + digits[:2])
		}
	}
	return b.String()
}

// replyLength returns a regular expression for the rest of an answer, after that many bytes.
func (c *converter) replyLength(check *statement, compared int) string {
	low, high := 0, 255
	for _, s := range check.All("min_reply_length", "max_reply_length") {
		if n, ok := c.number(s, 0, 65535, true); ok && s.Keyword() == "min_reply_length" {
			low = int(n)
		} else if ok {
			high = int(n)
		}
	}
	if low < compared {
		c.notes.add(Differs, check.Line, "require_reply", "keepalived also accepts an answer that ends within these %d bytes; here it fails", compared)
	}
	if high < max(low, compared) || high-compared > maxRepeat {
		c.notes.add(Lost, check.Line, "max_reply_length", "the length of the answer, from %d to %d bytes, is not checked", low, high)
		return ""
	}
	return fmt.Sprintf("(?s:.{%d,%d})$", max(low-compared, 0), high-compared)
}
