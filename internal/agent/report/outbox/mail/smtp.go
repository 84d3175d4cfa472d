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
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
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

// An attempt is the result of submitting a letter.
type attempt struct {
	outcome
	err error // why nobody has got it

	// The recipients that were left out, and the server's reasons.
	deferred, refused []string
	deferral, refusal error
}

// problem returns all that went wrong.
func (a attempt) problem() error { return joined(a.err, a.deferral, a.refusal) }

// joined is errors.Join on one line.
func joined(errs ...error) error {
	if err := errors.Join(errs...); err != nil {
		return errors.New(strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	return nil
}

// submit sends one mail. If the server hangs up because of one recipient, it tries the others once more.
func (c courier) submit(ctx context.Context, l letter) attempt {
	first, untried := c.converse(ctx, l)
	if len(untried) == 0 {
		return first
	}
	l.To = untried
	a, untried := c.converse(ctx, l)
	a.deferred, a.deferral = slices.Concat(first.deferred, a.deferred, untried), first.deferral
	a.refused, a.refusal = slices.Concat(first.refused, a.refused), cmp.Or(first.refusal, a.refusal)
	return a
}

// converse makes one connection. It drives the SMTP client itself, because the library's own sequence sends to nobody if
// one recipient is refused, and does not end with ctx.
func (c courier) converse(ctx context.Context, l letter) (a attempt, untried []string) {
	m := c.Settings.Mail
	message, err := compose(c.Settings, l)
	if err != nil {
		return attempt{outcome: denied, err: err}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel() // closes the connection
	client, err := c.connect(ctx)
	if a.err = err; err == nil {
		a, untried = transfer(client, message, l.To)
	}
	switch {
	case a.outcome != failed || a.err == nil:
	case permanent(a.err):
		a.outcome = denied
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		a.err = fmt.Errorf("no answer within %v; check the server's port, mail.tls and the firewall", m.Timeout)
	}
	a.err, a.deferral, a.refusal = printable(a.err), printable(a.deferral), printable(a.refusal)
	return a, untried
}

// printable escapes and shortens an error that quotes the server.
func printable(err error) error {
	if err == nil {
		return nil
	}
	text := source.Escape(err.Error())
	return errors.New(shorten.ValidText(text, maxError))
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

// transfer sends the message to those of the recipients that the server accepts. If the server hangs up at one of
// them, untried has those that it has not objected to.
func transfer(client *smtp.Client, message *gomail.Msg, recipients []string) (a attempt, untried []string) {
	from, err := message.GetSender(false)
	if err != nil {
		return attempt{outcome: denied, err: err}, nil
	}
	if err := client.Mail(from); err != nil {
		return attempt{err: fmt.Errorf("sender %s: %w", from, err)}, nil
	}
	taken, open, err := a.address(client, recipients)
	switch {
	case err != nil:
		a.err = err
		return a, nil
	case !open:
		return a, taken
	case len(taken) == 0:
		if len(a.deferred) == 0 {
			a.outcome = denied
		}
		return a, nil
	}
	w, err := client.Data()
	if err == nil {
		_, err = message.WriteTo(w)
	}
	if err == nil {
		if err = w.Close(); permanent(err) {
			a.outcome, a.err = unwanted, fmt.Errorf("the server refused the mail: %w", err)
			return a, nil
		}
	}
	if err != nil {
		a.err = fmt.Errorf("send the mail: %w", err)
		return a, nil
	}
	_ = client.Quit() // the server has the mail
	a.outcome = accepted
	return a, nil
}

// address names the recipients to the server, and notes those that it defers or refuses. It returns the others.
func (a *attempt) address(client *smtp.Client, recipients []string) (others []string, open bool, err error) {
	const closing, tooMany = 421, 552 // the latter is temporary here: RFC 5321, section 4.5.3.1.10
	open = true
	for _, to := range recipients {
		var err error
		if open {
			err = client.Rcpt(to)
		}
		switch reply, replied := errors.AsType[*textproto.Error](err); {
		case err == nil:
			others = append(others, to)
		case !replied:
			return nil, false, fmt.Errorf("recipient %s: %w", to, err)
		case permanent(err) && (reply.Code != tooMany || len(others) == 0):
			a.refused, a.refusal = append(a.refused, to), cmp.Or(a.refusal, err)
		default:
			a.deferred, a.deferral, open = append(a.deferred, to), cmp.Or(a.deferral, err), reply.Code != closing
		}
	}
	if a.refusal != nil {
		a.refusal = fmt.Errorf("recipient %s: %w", strings.Join(a.refused, ", "), a.refusal)
	}
	if a.deferral != nil {
		a.deferral = fmt.Errorf("recipient %s is deferred: %w", strings.Join(a.deferred, ", "), a.deferral)
	}
	return others, open, nil
}
