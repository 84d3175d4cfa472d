package configs

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/mailbox"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// MailTLS says how the connection to a mail server is encrypted.
type MailTLS string

// The values of MailTLS.
const (
	AutoTLS     MailTLS = "auto"     // see Mail.Encryption
	StartTLS    MailTLS = "starttls" // the server must offer STARTTLS
	ImplicitTLS MailTLS = "implicit" // from the first byte
	NoTLS       MailTLS = "none"
)

// The topics in Mail.Events.
const (
	MailRoles   = "roles"
	MailServers = "servers"
	MailFaults  = "faults"
)

var mailTopics = []string{MailRoles, MailServers, MailFaults}

// Mail says who gets mail about this node's events, and through which server.
type Mail struct {
	To           []string // addresses, each with an optional name; at most 32; empty: no mail
	Server       string   // HOST or HOST:PORT
	From         string   // like those in To; empty: User if that is an address, otherwise ipvs-ha@ and the host name
	Events       []string // topics; empty: all
	TLS          MailTLS
	CA           string        // absolute path of a PEM file; empty: the host's CAs
	User         string        // empty: no authentication
	PasswordFile string        // absolute path; set if User is
	Helo         string        // empty: the host name
	Timeout      time.Duration // of one attempt, 1 s to 10 min
}

// On reports whether anybody gets mail.
func (m Mail) On() bool { return len(m.To) > 0 }

// Address returns the server as HOST:PORT.
func (m Mail) Address() string {
	host, port := splitServer(m.Server)
	switch {
	case port != "":
	case m.TLS == ImplicitTLS:
		port = "465"
	case m.User != "":
		port = "587"
	default:
		port = "25"
	}
	return net.JoinHostPort(host, port)
}

// Encryption returns TLS, or what AutoTLS means for this server.
func (m Mail) Encryption() MailTLS {
	switch _, port := splitServer(m.Server); {
	case m.TLS != AutoTLS && m.TLS != "":
		return m.TLS
	case port == "465":
		return ImplicitTLS
	case m.loopback() && m.CA == "": // a host's own mail server rarely has a certificate for localhost
		return NoTLS
	}
	return StartTLS
}

func (m Mail) loopback() bool {
	host, _ := splitServer(m.Server)
	a, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && a.IsLoopback()
}

// server reads mail.server.
func (m *Mail) server(s string) (err error) {
	m.Server = s
	if CheckMailServer(s) != nil {
		m.Server, err = typed.Host(s)
	}
	return cmp.Or(err, CheckMailServer(m.Server))
}

// settleTLS chooses the encryption for tls: true. Unlike auto, that also encrypts for a loopback server.
func (m *Mail) settleTLS(f *file) {
	if at, found := f.find("mail.tls"); found {
		_, port := splitServer(m.Server)
		if on, _ := switchAt(at); on && port == "465" {
			m.TLS = ImplicitTLS
		}
	}
}

// check reports what mail lacks, and what contradicts itself.
func (m Mail) check(f *file) {
	if !f.has("mail") {
		return
	}
	if !m.On() {
		f.failf("mail", "needs to, the address of a recipient")
	}
	if m.Server == "" {
		f.failf("mail", "needs server, such as localhost or mail.example.org:587")
	}
	if (m.User == "") != (m.PasswordFile == "") {
		f.failf("mail", "needs both user and password_file, or neither")
	}
	if m.TLS == NoTLS && m.User != "" && !m.loopback() {
		f.failf("mail.tls", "none would send the password to another host in clear text; use starttls or implicit")
	}
	if m.TLS == NoTLS && m.CA != "" {
		f.failf("mail.ca", "has no effect with tls: none; remove one of them")
	}
}

func splitServer(s string) (host, port string) {
	if host, port, err := net.SplitHostPort(s); err == nil && port != "" {
		return host, port
	}
	if strings.HasPrefix(s, "[") && strings.HasSuffix(s, "]") {
		return s[1 : len(s)-1], ""
	}
	return s, ""
}

var hostName = lazy.MustCompile(`^\w[\w.-]{0,252}$`)

// CheckMailServer returns an error if s is not valid as Mail.Server.
func CheckMailServer(s string) error {
	host, port := splitServer(s)
	if _, err := netip.ParseAddr(host); err != nil && !hostName().MatchString(host) {
		return errors.New("want HOST or HOST:PORT, such as mail.example.org:587") // without the text: a URL may contain a password
	}
	if n, err := strconv.ParseUint(port, 10, 16); port != "" && (err != nil || n == 0) {
		return errors.New("the port is not a number from 1 to 65535")
	}
	return nil
}

// CheckMailbox returns an error if s is not one mail address in ASCII, with an optional name.
func CheckMailbox(s string) error {
	a, err := mail.ParseAddress(mailbox.Standard(s))
	if err != nil || len(s) > 254 || strings.ContainsFunc(s+a.Name, unicode.IsControl) || strings.ContainsFunc(a.Address, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return fmt.Errorf("%q is not one mail address, such as ops@example.org or root@localhost", s)
	}
	return nil
}

// CheckHelo returns an error if s is not valid as Mail.Helo.
func CheckHelo(s string) error {
	literal := strings.TrimPrefix(strings.Trim(s, "[]"), "IPv6:")
	if a, err := netip.ParseAddr(literal); (err != nil || a.Zone() != "") && !hostName().MatchString(s) {
		return fmt.Errorf("%q is not a host name", s)
	}
	return nil
}

func checkMailUser(s string) error {
	if s == "" || len(s) > 254 || strings.ContainsFunc(s, unicode.IsControl) {
		return errors.New("want 1 to 254 bytes without control characters")
	}
	return nil
}

func checkMailTopic(s string) error {
	if !slices.Contains(mailTopics, strings.ToLower(s)) {
		return fmt.Errorf("%q is not one of %v", s, mailTopics)
	}
	return nil
}

// oneOrMore reads a string, or a list of 1 to limit strings. words are those that check allows, if it allows no others.
func oneOrMore(to *[]string, limit int, check func(string) error, words ...string) reader {
	one := scalar(func(s string) error { *to = append(*to, s); return check(s) })
	if len(words) > 0 {
		one = taking(among(words...), one)
	}
	return func(f *file, path string, n *yaml.Node) {
		switch {
		case n.Kind != yaml.SequenceNode:
			one(f, path, n)
		case len(n.Content) == 0 || len(n.Content) > limit:
			f.failAt(n, path, fmt.Sprintf("has %d entries, not from 1 to %d", len(n.Content), limit))
		default:
			list(func(int) reader { return one })(f, path, n)
		}
	}
}

// misplacedPassword matches a password that was written into the file in place of a path.
var misplacedPassword = lazy.MustCompile(`(?i)\b(?:smtp_|auth_)?pass(?:word|wd)?(?:_file)?["']?\s*[:=]\s*["']?[^/\s"']`)
