package health

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// probeAndHangUp returns the outcome of a probe when its connection is closed.
func probeAndHangUp(t *testing.T, check ipvs.Check, server netip.AddrPort) error {
	check.Interval, check.Timeout = ipvs.Duration(time.Minute), ipvs.Duration(time.Minute)
	p, a := New(Config{}), &attempt{target: Target{Address: server}}
	defer p.hangUp(t.Context(), a, &check)
	return p.ask(t.Context(), p.define(check), a, time.Minute)
}

// TestServersSeeNoErrors checks that a server can write its whole answer, and then reads a regular end.
func TestServersSeeNoErrors(t *testing.T) {
	valid, _ := certificate(t, time.Now().Add(time.Hour))
	end := func(c net.Conn) error { _, err := io.Copy(io.Discard, c); return err }
	page := func(status, size int) func(net.Conn) error {
		return func(c net.Conn) error {
			reply(fmt.Sprintf("HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n", status, size))(c)
			time.Sleep(20 * time.Millisecond) // the probe has its outcome
			_, err := io.WriteString(c, strings.Repeat("x", size))
			return errors.Join(err, end(c))
		}
	}
	secure := func(inner func(net.Conn) error) func(net.Conn) error {
		return func(c net.Conn) error {
			raw := &conn{Conn: c, left: maxAnswer}
			err := inner(tls.Server(raw, &tls.Config{Certificates: []tls.Certificate{valid}, NextProtos: []string{"h2", "http/1.1"}}))
			return errors.Join(err, raw.failed) // EOF without close_notify
		}
	}
	mail := func(greeting, others string) func(net.Conn) error {
		return func(c net.Conn) error {
			_, _ = io.WriteString(c, greeting)
			for lines := bufio.NewScanner(c); lines.Scan(); _, _ = io.WriteString(c, others) {
				if lines.Text() == "QUIT" {
					_, err := io.WriteString(c, "221 bye\r\n")
					return err
				}
			}
			return errors.New("no QUIT")
		}
	}
	http2 := func(c net.Conn) error {
		got, err := io.ReadAll(c)
		if !strings.HasPrefix(string(got), "PRI * HTTP/2.0\r\n") || !strings.HasSuffix(string(got), goAway) {
			return fmt.Errorf("%q instead of a preface and GOAWAY", got)
		}
		return err
	}
	web, smtp := ipvs.Check{HTTP: &ipvs.HTTPCheck{}}, ipvs.Check{SMTP: &ipvs.SMTPCheck{}}
	for name, c := range map[string]struct {
		check  ipvs.Check
		server func(net.Conn) error
		passes bool
	}{
		"http":                  {web, page(200, 10), true},
		"http 503":              {web, page(503, 10), false},
		"large page":            {web, page(200, 1<<20), true},
		"https 503":             {ipvs.Check{HTTP: &ipvs.HTTPCheck{TLS: &ipvs.TLSCheck{}}}, secure(page(503, 10)), false},
		"tls":                   {ipvs.Check{TLS: &ipvs.TLSCheck{}}, secure(end), true},
		"tls with h2":           {ipvs.Check{TLS: &ipvs.TLSCheck{ALPN: []string{"h2"}}}, secure(http2), true},
		"tcp":                   {ipvs.Check{TCP: &ipvs.TCPCheck{Send: "x", Expect: "y"}}, func(c net.Conn) error { reply(strings.Repeat("y", 2*maxExpect))(c); return end(c) }, true},
		"smtp":                  {smtp, mail("220 mx\r\n", "250 mx\r\n"), true},
		"smtp turns away":       {smtp, mail("554 no\r\n", "503 no\r\n"), false},
		"smtp refuses the name": {smtp, mail("220 mx\r\n", "550 no\r\n"), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			seen := make(chan error, 1)
			server := serve(t, func(conn net.Conn) { seen <- c.server(conn) })
			if err := probeAndHangUp(t, c.check, server); (err == nil) != c.passes {
				t.Errorf("the outcome is %v", err)
			}
			if err := <-seen; err != nil {
				t.Errorf("the server sees: %v", err)
			}
		})
	}
}

// TestStreamsEnd checks that the prober lets go of servers that never finish.
func TestStreamsEnd(t *testing.T) {
	ended := make(chan struct{}, 1000)
	server := serve(t, func(c net.Conn) { reply("HTTP/1.1 200 OK\r\n\r\n")(c); drip("x")(c); ended <- struct{}{} })
	check := ipvs.Check{Name: "web", HTTP: &ipvs.HTTPCheck{}, Interval: short, Timeout: ipvs.Duration(time.Minute)}
	p := run(t, Config{})
	p.Set(Work{Checks: ipvs.Checks{check}, Targets: []Target{TargetOf(check, ipvs.ServiceKey{}, server)}})
	await(t, p, func(all []Result) bool { return len(all) == 1 && all[0].Passing && len(ended) > 1 })
}
