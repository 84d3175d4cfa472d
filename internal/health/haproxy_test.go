package health

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// rating is what the prober and haproxy say about a server.
type rating int

const (
	down rating = iota
	up
	upHere // haproxy is stricter, or may be in other versions
)

type oddServer struct {
	name   string
	want   rating
	check  ipvs.Check
	answer func(net.Conn)
}

func oddWebServers() []oddServer {
	const ok, chunks = "HTTP/1.1 200 OK\r\n", "\r\n\r\n2\r\nwe\r\n2;x=y\r\nll\r\n0\r\n\r\n"
	status, body := ipvs.Check{HTTP: &ipvs.HTTPCheck{}}, ipvs.Check{HTTP: &ipvs.HTTPCheck{Body: "well"}}
	with := func(headers string) func(net.Conn) { return reply(ok + headers + "\r\n\r\nwell") }
	inetd := func(c net.Conn) { // the unread request causes a reset
		_, _ = c.Read(make([]byte, 1))
		_, _ = io.WriteString(c, ok+"\r\nwell")
	}
	return []oddServer{
		{"plain", up, body, with("Content-Length: 4")},
		{"503", down, status, reply("HTTP/1.1 503 Busy\r\n\r\n")},
		{"other body", down, body, reply(ok + "\r\nill")},
		{"reset", up, status, inetd},
		{"reset with body", up, body, inetd},
		{"length too large", up, status, with("Content-Length: 40")},
		{"length too large with body", up, body, with("Content-Length: 40")},
		{"length too small", up, status, with("Content-Length: 2")},
		{"length too small with body", down, body, with("Content-Length: 2")},
		{"stream", up, status, func(c net.Conn) { with("A: b")(c); drip("x")(c) }},
		{"stream with body", up, body, func(c net.Conn) { with("A: b")(c); drip("x")(c) }},
		{"body never comes", up, status, func(c net.Conn) { reply(ok + "Content-Length: 4\r\n\r\n")(c); stall(c) }},
		{"stays open", up, body, func(c net.Conn) { with("Content-Length: 4")(c); stall(c) }},
		{"answers early", up, body, func(c net.Conn) { _, _ = io.WriteString(c, ok+"Content-Length: 4\r\n\r\nwell"); stall(c) }},
		{"LF only", up, body, reply("HTTP/1.1 200 OK\nA: b\n\nwell")},
		{"no reason", up, status, reply("HTTP/1.1 200\r\n\r\n")},
		{"tabs", up, status, reply("HTTP/1.1\t200\tOK\r\n\r\n")},
		{"empty line first", up, status, reply("\r\n" + ok + "\r\n")},
		{"version 1.0", up, body, reply("HTTP/1.0 200 OK\r\n\r\nwell")},
		{"version 2 as text", upHere, status, reply("HTTP/2 200 OK\r\n\r\n")},
		{"version 0.9", down, status, reply("well\n")},
		{"lower case", down, status, reply("http/1.1 200 OK\r\n\r\n")},
		{"long status", down, status, reply("HTTP/1.1 2000 OK\r\n\r\n")},
		{"nothing", down, status, reply("")},
		{"headers without end", down, status, reply(ok + "A: b\r\n")},
		{"many hints", upHere, status, reply(strings.Repeat("HTTP/1.1 103 Hints\r\n\r\n", 8) + ok + "\r\n")},
		{"204 with length", up, status, reply("HTTP/1.1 204 OK\r\nContent-Length: 4\r\n\r\n")},
		{"folded header", up, body, with("A: b\r\n c")},
		{"control character", up, body, with("A: \x01\x7f\xe4")},
		{"space in a name", upHere, body, with("A b : c")},
		{"brackets in a name", upHere, body, with("A[b]: c")},
		{"no colon", down, status, with("warning")},
		{"huge header", upHere, body, with("A: " + strings.Repeat("b", 70_000))},
		{"many headers", upHere, body, with(strings.Repeat("A: b\r\n", 500) + "A: b")},
		{"length twice", up, body, with("Content-Length: 4\r\nContent-Length: 04")},
		{"list of lengths", up, body, with("Content-Length: 4, 4")},
		{"two lengths", down, status, with("Content-Length: 4\r\nContent-Length: 5")},
		{"negative length", down, status, with("Content-Length: -1")},
		{"empty length", down, status, with("Content-Length: ")},
		{"chunks", up, body, reply(ok + "Transfer-Encoding: Chunked" + chunks)},
		{"chunks and length", up, body, reply(ok + "Content-Length: 1\r\nTransfer-Encoding: chunked" + chunks)},
		{"chunked twice", upHere, body, reply(ok + "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked" + chunks)},
		{"chunks with LF", upHere, body, reply(ok + "Transfer-Encoding: chunked\r\n\r\n4\nwell\n0\n\n")},
		{"no last chunk", up, status, reply(ok + "Transfer-Encoding: chunked\r\n\r\n4\r\nwell\r\n")},
		{"broken chunks", upHere, status, with("Transfer-Encoding: chunked")},
		{"forbidden trailer", up, body, reply(ok + "Trailer: Content-Length\r\nTransfer-Encoding: chunked" + chunks)},
		{"identity", upHere, body, with("Transfer-Encoding: identity")},
		{"gzip and chunks", upHere, status, reply(ok + "Transfer-Encoding: gzip, chunked" + chunks)},
		{"false gzip", up, body, with("Content-Encoding: gzip")},
	}
}

func oddTLSServers(t *testing.T) []oddServer {
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(0x71727374)} // expired, and without a name
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	negative := bytes.Replace(der, []byte("\x71\x72\x73\x74"), []byte("\x81\x72\x73\x74"), 1)
	server := func(der []byte, c *tls.Config) func(net.Conn) {
		c.Certificates, c.MinVersion = []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, tls.VersionTLS10
		return func(conn net.Conn) { reply("HTTP/1.1 200 OK\r\n\r\n")(tls.Server(conn, c)) }
	}
	suite := func(id uint16) func(net.Conn) {
		return server(der, &tls.Config{MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{id}})
	}
	plain := server(der, &tls.Config{})
	https := ipvs.Check{HTTP: &ipvs.HTTPCheck{TLS: &ipvs.TLSCheck{}}}
	return []oddServer{
		{"small key", up, https, plain},
		{"handshake only", up, ipvs.Check{TLS: &ipvs.TLSCheck{}}, plain},
		{"negative serial", up, https, server(negative, &tls.Config{})},
		{"TLS 1.0", up, https, server(der, &tls.Config{MaxVersion: tls.VersionTLS10})},
		{"TLS 1.1", up, https, server(der, &tls.Config{MaxVersion: tls.VersionTLS11})},
		{"RSA key exchange", up, https, suite(tls.TLS_RSA_WITH_AES_128_GCM_SHA256)},
		{"CBC with SHA-256", up, https, suite(tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256)},
		{"3DES", upHere, https, suite(tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA)},
		{"P-521", up, https, server(der, &tls.Config{CurvePreferences: []tls.CurveID{tls.CurveP521}})},
		{"asks for a certificate", up, https, server(der, &tls.Config{ClientAuth: tls.RequestClientCert})},
		{"requires a certificate", down, https, server(der, &tls.Config{ClientAuth: tls.RequireAnyClientCert})},
		{"reads one packet", upHere, https, func(c net.Conn) { plain(&conn{Conn: c, left: 1400}) }},
		{"no TLS", down, https, reply("HTTP/1.1 400 Bad\r\n\r\n")},
	}
}

func oddServers(t *testing.T) []oddServer {
	binary, smtp := ipvs.Check{TCP: &ipvs.TCPCheck{Send: "x", Expect: "hex:840001"}}, ipvs.Check{SMTP: &ipvs.SMTPCheck{}}
	mail := func(greeting, hello string) func(net.Conn) {
		return func(c net.Conn) { _, _ = io.WriteString(c, greeting); reply(hello)(c); reply("221 bye\r\n")(c) }
	}
	return append(append(oddWebServers(), oddTLSServers(t)...), []oddServer{
		{"binary", up, binary, reply("\x30\x84\x00\x01")},
		{"other binary", down, binary, reply("\x30\x85\x00\x01")},
		{"mail", up, smtp, mail("220 mx\r\n", "250-mx\r\n250 SIZE\r\n")},
		{"mail without texts", up, smtp, mail("220\r\n", "250\r\n")},
		{"busy mail", down, smtp, mail("421 busy\r\n", "503 no\r\n")},
	}...)
}

func TestOddServers(t *testing.T) {
	for _, s := range oddServers(t) {
		c := probeCase{name: s.name, check: s.check, server: serve(t, s.answer)}
		if s.want == down {
			c.want = "..."
		}
		c.run(t, New(Config{}))
	}
}

// TestHAProxyAgrees checks the ratings that TestOddServers expects against a real haproxy.
func TestHAProxyAgrees(t *testing.T) {
	config := "global\nnbthread 1\nmaxconn 100\nlog stdout format raw local0\nmax-spread-checks 100ms\n" +
		"defaults\nlog global\noption log-health-checks\ntimeout connect 30s\ntimeout client 30s\ntimeout server 30s\n" +
		fmt.Sprintf("frontend unused\nbind abns@ipvs-ha-test-%s\n", rand.Text())
	waiting := map[string]oddServer{}
	for i, s := range oddServers(t) {
		name := fmt.Sprint("b", i)
		waiting[name] = s
		config += "backend " + name + "\n" + haproxyCheck(s.check, serve(t, s.answer))
	}
	outcome := regexp.MustCompile(`^Health check for server (\w+)/s (succeeded|failed)`)
	for log := startHAProxy(t, config); len(waiting) > 0 && log.Scan(); {
		found := outcome.FindStringSubmatch(log.Text())
		if found == nil {
			continue
		}
		if s, first := waiting[found[1]]; first && s.want != upHere && (found[2] == "succeeded") != (s.want == up) {
			t.Errorf("%s: haproxy disagrees: %s", s.name, log.Text())
		}
		delete(waiting, found[1])
	}
	if len(waiting) > 0 {
		t.Errorf("haproxy has not rated %d servers", len(waiting))
	}
}

// haproxyCheck returns the lines of a backend that checks a server as c does.
func haproxyCheck(c ipvs.Check, server netip.AddrPort) string {
	var lines, options string
	switch {
	case c.HTTP != nil:
		lines = "option httpchk\nhttp-check send meth GET uri / ver HTTP/1.1 hdr Host test\nhttp-check expect status 200-299\n"
		if c.HTTP.Body != "" {
			lines += "http-check expect rstring " + c.HTTP.Body + "\n"
		}
	case c.TCP != nil:
		lines = fmt.Sprintf("option tcp-check\ntcp-check send %s\ntcp-check expect binary %s\n", c.TCP.Send, strings.TrimPrefix(c.TCP.Expect, "hex:"))
	case c.SMTP != nil:
		lines = "option smtpchk EHLO test\n"
	}
	if c.TLS != nil || c.HTTP != nil && c.HTTP.TLS != nil {
		options = "ssl verify none ssl-min-ver TLSv1.0 ciphers ALL:@SECLEVEL=0"
	}
	return fmt.Sprintf("%sserver s %s check inter 30s %s\n", lines, server, options)
}

// startHAProxy returns the log of a haproxy that ends with the test, or after a minute.
func startHAProxy(t *testing.T, config string) *bufio.Scanner {
	t.Helper()
	path := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	var complaints bytes.Buffer
	cmd := exec.CommandContext(ctx, testenv.Program(t, "haproxy"), "-db", "-f", path)
	cmd.Stderr = &complaints
	log, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _ = cmd.Wait(); cmd.ProcessState.Exited() {
			t.Errorf("haproxy has exited:\n%s", &complaints)
		}
	})
	return bufio.NewScanner(log)
}
