package ipvs

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// TCPCheck passes when the TCP handshake succeeds and, with Expect, the response matches. The patterns
// of all checks may also name bytes, as \xNN or like a Payload.
type TCPCheck struct {
	Send   Payload `json:"send,omitzero"`
	Expect string  `json:"expect,omitzero"` // regular expression (RE2) for the first 4 KiB of the response
}

// TLSCheck passes when the TLS handshake succeeds. In HTTPCheck and GRPCCheck it holds the TLS
// settings of the connection.
type TLSCheck struct {
	ServerName string   `json:"server_name,omitzero"` // SNI, and the name that Verify expects
	Verify     bool     `json:"verify,omitzero"`      // the certificate must be valid
	CA         string   `json:"ca,omitzero"`          // name of a CA file in each agent's configuration; empty = the host's
	Cert       string   `json:"cert,omitzero"`        // name of a client certificate in each agent's configuration
	ALPN       []string `json:"alpn,omitempty"`
}

// HTTPCheck passes when the response has an expected status and body. Redirects count as responses; the
// check does not follow them.
type HTTPCheck struct {
	Path    string            `json:"path,omitzero"`   // empty = "/"
	Method  string            `json:"method,omitzero"` // empty = "GET"
	Host    string            `json:"host,omitzero"`   // empty = the probed address
	Headers map[string]string `json:"headers,omitempty"`
	Status  []StatusRange     `json:"status,omitempty"`  // empty = 200-299
	Body    string            `json:"body,omitzero"`     // regular expression (RE2) that the first 64 KiB match
	NotBody string            `json:"not_body,omitzero"` // regular expression (RE2) that they do not match
	MD5     string            `json:"md5,omitzero"`      // of the whole body, hexadecimal; as keepalived's digest
	TLS     *TLSCheck         `json:"tls,omitempty"`     // use HTTPS
}

// GRPCCheck passes when the gRPC health service (grpc.health.v1) reports SERVING.
type GRPCCheck struct {
	Service string    `json:"service,omitzero"` // empty = the whole server
	TLS     *TLSCheck `json:"tls,omitempty"`
	Host    string    `json:"host,omitzero"` // the authority; empty = TLS.ServerName, or else the probed address
}

// DNSCheck passes when a DNS server answers without an error code, and with the record that the check may require.
type DNSCheck struct {
	Name string `json:"name,omitzero"` // empty = "."
	Type string `json:"type,omitzero"` // record type such as "A"; empty = "SOA"
	Over string `json:"over,omitzero"` // "udp" or "tcp"; empty = "udp"

	// RequireAnswer requires a record of Type, for Name or at the end of its CNAME records.
	RequireAnswer bool `json:"require_answer,omitzero"`
	// Expect requires such a record with this value: an address, a name or a text. It is no pattern.
	Expect string `json:"expect,omitzero"`
}

// UDPCheck passes when a response matches Expect. Without Expect, it passes unless an ICMP error
// arrives before the timeout, or the host shows no sign of life.
type UDPCheck struct {
	Send   Payload `json:"send,omitzero"`
	Expect string  `json:"expect,omitzero"` // regular expression (RE2)
}

// PingCheck passes when an ICMP echo reply arrives.
type PingCheck struct{}

// SMTPCheck passes when a mail server greets with 220 and accepts EHLO.
type SMTPCheck struct {
	Helo string `json:"helo,omitzero"` // empty = "ipvs-ha"
}

// ExecCheck passes when a command exits with status 0. If the first line of its output is
// "weight=N%", the destination gets that share of its weight. The administrator of each director
// defines the command in the agent's configuration; the table only names it.
type ExecCheck struct {
	Run  string   `json:"run"`
	Args []string `json:"args,omitempty"` // at most 16 of 256 printable bytes
	// AbsoluteWeight also allows "weight=N", which replaces the destination's weight unless that is 0.
	// The quorum still counts the weights in the table.
	AbsoluteWeight bool `json:"absolute_weight,omitzero"`
}

// SetsWeight reports whether the command of c may replace the weight of a destination.
func (c Check) SetsWeight() bool { return c.Exec != nil && c.Exec.AbsoluteWeight }

// Payload holds bytes to send. Its text form is the text itself, or "hex:" and hexadecimal digits.
type Payload string

// Bytes returns the bytes to send.
func (p Payload) Bytes() ([]byte, error) {
	digits, isHex := strings.CutPrefix(string(p), "hex:")
	if !isHex {
		return []byte(p), nil
	}
	data, err := hex.DecodeString(strings.ReplaceAll(digits, " ", ""))
	if err != nil {
		return nil, fmt.Errorf("%q is not hexadecimal", digits)
	}
	return data, nil
}

func (p Payload) validate() error {
	if len(p) > maxPayload {
		return fmt.Errorf("has %d bytes, the limit is %d", len(p), maxPayload)
	}
	_, err := p.Bytes()
	return err
}

// StatusRange is a range of HTTP status codes, both ends included. Its text form is "200-299" or
// "200".
type StatusRange struct{ Low, High int }

// String returns the text form.
func (r StatusRange) String() string {
	if r.Low == r.High {
		return strconv.Itoa(r.Low)
	}
	return fmt.Sprintf("%d-%d", r.Low, r.High)
}

// MarshalText implements encoding.TextMarshaler.
func (r StatusRange) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *StatusRange) UnmarshalText(b []byte) error {
	low, high, isRange := strings.Cut(string(b), "-")
	if !isRange {
		high = low
	}
	l, err1 := strconv.Atoi(low)
	h, err2 := strconv.Atoi(high)
	if err1 != nil || err2 != nil || l < 100 || h > 599 || l > h {
		return fmt.Errorf("%q is not a status from 100 to 599, or a range like 200-299", b)
	}
	*r = StatusRange{l, h}
	return nil
}

// UnmarshalJSON reads the text form or a bare number.
func (r *StatusRange) UnmarshalJSON(b []byte) error {
	var text string
	if json.Unmarshal(b, &text) != nil {
		text = string(b)
	}
	return r.UnmarshalText([]byte(text))
}

func (c *TCPCheck) validate() error {
	var f fields
	f.add("send", c.Send.validate())
	f.add("expect", checkPattern(c.Expect))
	return f.err()
}

func (c *TLSCheck) validate() error {
	var f fields
	f.add("server_name", CheckText(c.ServerName, 253))
	for _, name := range []struct{ path, value string }{{"ca", c.CA}, {"cert", c.Cert}} {
		if name.value != "" {
			f.add(name.path, CheckCheckName(name.value))
		}
	}
	if len(c.ALPN) > 8 {
		f.addf("alpn", "has %d protocols, the limit is 8", len(c.ALPN))
	}
	for i, protocol := range c.ALPN {
		if protocol == "" || len(protocol) > 255 {
			f.addf(fmt.Sprintf("alpn[%d]", i), "must have 1 to 255 bytes")
		}
	}
	return f.err()
}

func (c *HTTPCheck) validate() error {
	var f fields
	if c.Path != "" && !strings.HasPrefix(c.Path, "/") {
		f.addf("path", "%q does not begin with /", c.Path)
	}
	f.add("path", checkPlain(c.Path, 1024))
	if strings.Trim(c.Method, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != "" || len(c.Method) > 16 {
		f.addf("method", "%q is not a method like GET or HEAD", c.Method)
	}
	f.add("host", checkPlain(c.Host, 253))
	if len(c.Headers) > 16 {
		f.addf("headers", "has %d headers, the limit is 16", len(c.Headers))
	}
	for _, name := range sortedKeys(c.Headers) {
		if !headerName().MatchString(name) {
			f.addf("headers", "%q is not the name of a header", name)
		}
		f.add("headers."+name, CheckText(c.Headers[name], 1024))
	}
	if len(c.Status) > 16 {
		f.addf("status", "has %d ranges, the limit is 16", len(c.Status))
	}
	f.add("body", checkPattern(c.Body))
	f.add("not_body", checkPattern(c.NotBody))
	if sum, err := hex.DecodeString(c.MD5); err != nil || len(sum) != 0 && len(sum) != 16 {
		f.addf("md5", "%q is not 32 hexadecimal digits", c.MD5)
	}
	if c.TLS != nil {
		f.addAll("tls", c.TLS.validate())
	}
	return f.err()
}

var headerName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile("^[!#$%&'*+.^_`|~0-9A-Za-z-]{1,64}$") // token of RFC 9110
})

func (c *GRPCCheck) validate() error {
	var f fields
	f.add("service", checkPlain(c.Service, 253))
	f.add("host", checkPlain(c.Host, 253))
	if c.TLS != nil {
		f.addAll("tls", c.TLS.validate())
	}
	return f.err()
}

func (c *UDPCheck) validate() error {
	var f fields
	f.add("send", c.Send.validate())
	f.add("expect", checkPattern(c.Expect))
	return f.err()
}

func (c *PingCheck) validate() error { return nil }

func (c *SMTPCheck) validate() error {
	var f fields
	f.add("helo", checkPlain(c.Helo, 253))
	return f.err()
}

func (c *ExecCheck) validate() error {
	var f fields
	f.add("run", CheckCheckName(c.Run))
	if len(c.Args) > 16 {
		f.addf("args", "has %d arguments, the limit is 16", len(c.Args))
	}
	for i, arg := range c.Args {
		f.add(fmt.Sprintf("args[%d]", i), CheckText(arg, 256))
	}
	return f.err()
}

// Limits on the strings in a check, in bytes.
const (
	maxPattern = 1 << 10
	maxPayload = 4 << 10
)

// checkPattern reports why pattern is not a regular expression of at most maxPattern bytes.
func checkPattern(pattern string) error {
	if len(pattern) > maxPattern {
		return fmt.Errorf("has %d bytes, the limit is %d", len(pattern), maxPattern)
	}
	if _, err := regexp.Compile(pattern); err != nil {
		return fmt.Errorf("is not a regular expression (RE2): %w", err)
	}
	return nil
}

// checkPlain reports why text is not visible ASCII of at most limit bytes.
func checkPlain(text string, limit int) error {
	if len(text) > limit {
		return fmt.Errorf("has %d bytes, the limit is %d", len(text), limit)
	}
	for i := range len(text) {
		if text[i] <= ' ' || text[i] > '~' {
			return errors.New("has a space, a control character or a character outside ASCII")
		}
	}
	return nil
}
