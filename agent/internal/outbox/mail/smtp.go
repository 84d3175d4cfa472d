package mail

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"slices"
	"strings"

	gomail "github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/source"
)

const (
	maxReplies = 1 << 20 // bytes from the server in one connection
	maxError   = 500     // bytes
)

// An outcome is how an attempt to send a mail has ended.
type outcome int

const (
	failed   outcome = iota // the next attempt may succeed
	denied                  // the server refuses this login, this sender or all recipients
	unwanted                // the server refuses this mail's content
	accepted                // for at least one recipient
)

// submit sends one mail. It drives the SMTP client itself, because the library's own sequence sends to nobody if one
// recipient is refused, and does not end with ctx.
func (c courier) submit(ctx context.Context, subject, text string) (outcome, error) {
	m := c.Settings.Mail
	message, err := compose(c.Settings, subject, text)
	if err != nil {
		return denied, err
	}
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel() // closes the connection
	end := failed
	client, err := c.connect(ctx)
	if err == nil {
		end, err = transfer(client, message)
	}
	switch {
	case err == nil:
		return end, nil
	case end == failed && permanent(err):
		end = denied
	case end == failed && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return end, fmt.Errorf("no answer within %v; check the server's port, mail.tls and the firewall", m.Timeout)
	}
	text = source.Escape(err.Error()) // it quotes the server
	return end, errors.New(strings.ToValidUTF8(text[:min(len(text), maxError)], ""))
}

func permanent(err error) bool {
	reply, ok := errors.AsType[*textproto.Error](err)
	return ok && reply.Code >= 500
}

// connect returns a client that has greeted the server and logged in. Its connection is closed when ctx ends.
func (c courier) connect(ctx context.Context) (*smtp.Client, error) {
	m := c.Settings.Mail
	password, noPassword := readPassword(m.PasswordFile)
	roots, noCAs := readCAs(m.CA)
	if err := cmp.Or(noPassword, noCAs); err != nil {
		return nil, err
	}
	dial := c.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	raw, err := dial(ctx, "tcp", m.Address())
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { raw.Close() })
	host, _, _ := net.SplitHostPort(m.Address())
	secure := &tls.Config{ServerName: host, RootCAs: roots}
	var conn net.Conn = limitedConn{raw, io.LimitReader(raw, maxReplies)}
	if m.Encryption() == configs.ImplicitTLS {
		conn = tls.Client(conn, secure)
	}
	client, err := smtp.NewClient(conn, host)
	if err == nil {
		client.SkipSMTPUTF8(true) // the mail is ASCII, and must pass relays without that extension
		err = client.Hello(cmp.Or(m.Helo, hostName(c.Settings)))
	}
	if err == nil && m.Encryption() == configs.StartTLS {
		if offered, _ := client.Extension("STARTTLS"); !offered {
			return nil, errors.New("the server does not offer STARTTLS; to send in clear text, set mail.tls: none")
		}
		err = client.StartTLS(secure)
	}
	if err != nil {
		return nil, withRemedy(err)
	}
	if m.User == "" {
		return client, nil
	}
	if peer, ok := raw.RemoteAddr().(*net.TCPAddr); m.Encryption() == configs.NoTLS && (!ok || !peer.IP.IsLoopback()) {
		return nil, fmt.Errorf("%s is another host, which gets no password in clear text; set mail.tls: starttls", raw.RemoteAddr())
	}
	return client, login(client, host, m.User, password)
}

type limitedConn struct {
	net.Conn
	from io.Reader
}

func (c limitedConn) Read(p []byte) (int, error) { return c.from.Read(p) }

// withRemedy explains an error from the start of a connection.
func withRemedy(err error) error {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%w; put the certificate's name into mail.server, and its CA into mail.ca", err)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return errors.New("the server does not begin with TLS on this port; set mail.tls: starttls")
	}
	return fmt.Errorf("greeting: %w", err)
}

// login authenticates on a connection that may carry a password.
func login(client *smtp.Client, host, user, password string) error {
	_, offered := client.Extension("AUTH")
	var auth smtp.Auth
	switch methods := strings.Fields(strings.ToUpper(offered)); {
	case slices.Contains(methods, "PLAIN"):
		auth = smtp.PlainAuth("", user, password, host, true)
	case slices.Contains(methods, "LOGIN"):
		auth = smtp.LoginAuth(user, password, host, true)
	case slices.Contains(methods, "SCRAM-SHA-256"):
		auth = smtp.ScramSHA256Auth(user, password)
	case slices.Contains(methods, "CRAM-MD5"):
		auth = smtp.CRAMMD5Auth(user, password)
	default:
		return fmt.Errorf("the server offers no known way to log in (it offers %q); check its port and mail.tls, or remove mail.user", offered)
	}
	err := client.Auth(auth)
	// What the server has said is left out: it may repeat the password.
	if reply, ok := errors.AsType[*textproto.Error](err); ok {
		return fmt.Errorf("login as %s: %w; check mail.user and mail.password_file", user, &textproto.Error{Code: reply.Code, Msg: "refused"})
	} else if err != nil {
		return fmt.Errorf("login as %s: the server broke off", user)
	}
	return nil
}

// transfer sends the message to the recipients that the server accepts. The error names the others.
func transfer(client *smtp.Client, message *gomail.Msg) (outcome, error) {
	from, noSender := message.GetSender(false)
	recipients, noRecipients := message.GetRecipients()
	if err := cmp.Or(noSender, noRecipients); err != nil {
		return denied, err
	}
	if err := client.Mail(from); err != nil {
		return failed, fmt.Errorf("sender %s: %w", from, err)
	}
	var refusal error
	var refused []string
	for _, to := range recipients {
		if err := client.Rcpt(to); err != nil {
			refusal, refused = cmp.Or(refusal, err), append(refused, to)
		}
	}
	if refusal != nil {
		refusal = fmt.Errorf("recipient %s: %w", strings.Join(refused, ", "), refusal)
	}
	if len(refused) == len(recipients) {
		return failed, refusal
	}
	w, err := client.Data()
	if err == nil {
		_, err = message.WriteTo(w)
	}
	if err != nil {
		return failed, fmt.Errorf("send the mail: %w", err)
	}
	if err := w.Close(); permanent(err) {
		return unwanted, fmt.Errorf("the server refused the mail: %w", err)
	} else if err != nil {
		return failed, fmt.Errorf("send the mail: %w", err)
	}
	_ = client.Quit() // the server has the mail
	return accepted, refusal
}
