package mail

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"io"
	"mime/quotedprintable"
	"net"
	netmail "net/mail"
	"net/textproto"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

const password = "correct horse"

// A server is an SMTP server for tests.
type server struct {
	tls      *tls.Config // nil: no STARTTLS
	implicit bool
	methods  string // of AUTH

	mu      sync.Mutex
	replies map[string]string // instead of the usual ones, by the start of a command; "." ends the text; "": none
	got     []received
	logins  int
}

type received struct {
	at        time.Time
	to        []string
	header    netmail.Header
	text      string
	encrypted bool
}

func (s *server) mails() []received {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.got
}

func (s *server) set(replies map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replies = replies
}

func (s *server) special(line string) (string, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for start, reply := range s.replies {
		if strings.HasPrefix(line, start) {
			return reply, true
		}
	}
	return "", false
}

func (s *server) serve(t *testing.T, conn net.Conn) {
	defer conn.Close()
	one := received{encrypted: s.implicit}
	c := textproto.NewConn(conn)
	if s.implicit {
		c = textproto.NewConn(tls.Server(conn, s.tls))
	}
	say := func(reply string) {
		if reply != "" {
			_ = c.PrintfLine("%s", reply)
		}
	}
	ask := func() string {
		say("334 Pw==")
		line, _ := c.ReadLine()
		text, _ := base64.StdEncoding.DecodeString(line)
		return string(text)
	}
	say("220 test")
	for {
		line, err := c.ReadLine()
		if err != nil {
			return
		}
		if reply, ok := s.special(line); ok {
			say(reply)
			continue
		}
		switch verb, rest, _ := strings.Cut(line, " "); verb {
		case "EHLO":
			say("250-test")
			if s.tls != nil && !one.encrypted {
				say("250-STARTTLS")
			}
			say("250 AUTH " + s.methods)
		case "STARTTLS":
			say("220 go on")
			c, one.encrypted = textproto.NewConn(tls.Server(conn, s.tls)), true
		case "AUTH":
			s.mu.Lock()
			s.logins++
			s.mu.Unlock()
			given, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(rest, "PLAIN "))
			if rest == "LOGIN" {
				given = []byte("\x00" + ask() + "\x00" + ask())
			}
			if string(given) == "\x00lb\x00"+password {
				say("235 welcome")
			} else {
				say("535 not " + string(given))
			}
		case "RCPT":
			one.to = append(one.to, strings.TrimPrefix(rest, "TO:"))
			say("250 ok")
		case "DATA":
			say("354 go on")
			m, err := netmail.ReadMessage(c.DotReader())
			if err != nil {
				t.Error(err)
				return
			}
			text, _ := io.ReadAll(quotedprintable.NewReader(m.Body))
			if reply, ok := s.special("."); ok {
				say(reply)
				continue
			}
			one.at, one.header, one.text = time.Now(), m.Header, string(text)
			s.mu.Lock()
			s.got = append(s.got, one)
			s.mu.Unlock()
			say("250 queued")
		case "QUIT":
			say("221 bye")
			return
		default:
			say("250 ok")
		}
	}
}

// listen serves on the loopback interface, and returns the address.
func (s *server) listen(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go s.serve(t, conn)
		}
	}()
	return l.Addr().String()
}

func write(t *testing.T, text string, mode os.FileMode) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
	return path
}

// certificate returns the settings of a server at 127.0.0.1, and the file of its CA.
func certificate(t *testing.T) (*tls.Config, string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}},
		write(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), 0o644)
}
