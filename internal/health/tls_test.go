package health

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// certificate is self-signed, valid for 127.0.0.77 and www.example.org, and in two files.
func certificate(t *testing.T, expires time.Time) (tls.Certificate, Certificate) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"}, DNSNames: []string{"www.example.org"},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 77)}, NotBefore: time.Now().Add(-time.Hour), NotAfter: expires,
		IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	files := Certificate{filepath.Join(t.TempDir(), "certificate.pem"), filepath.Join(t.TempDir(), "key.pem")}
	for path, block := range map[string]*pem.Block{files.Certificate: {Type: "CERTIFICATE", Bytes: der}, files.Key: {Type: "PRIVATE KEY", Bytes: keyDER}} {
		if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, files
}

// serveTLS is serve with a handshake before the answer.
func serveTLS(t *testing.T, config *tls.Config, answer func(net.Conn)) netip.AddrPort {
	t.Helper()
	return serve(t, func(c net.Conn) {
		if server := tls.Server(c, config); server.Handshake() == nil {
			answer(server)
		}
	})
}

func TestTLS(t *testing.T) {
	valid, validFiles := certificate(t, time.Now().Add(time.Hour))
	expired, expiredFiles := certificate(t, time.Now().Add(-time.Minute))
	p := New(Config{
		CAs:          map[string]string{"valid": validFiles.Certificate, "expired": expiredFiles.Certificate, "lost": "/nonexistent"},
		Certificates: map[string]Certificate{"client": validFiles},
	})
	others := x509.NewCertPool()
	others.AddCert(&x509.Certificate{RawSubject: []byte("other")})
	known := x509.NewCertPool()
	known.AppendCertsFromPEM(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: valid.Certificate[0]}))
	good := serveTLS(t, &tls.Config{Certificates: []tls.Certificate{valid}, NextProtos: []string{"http/1.1"}}, reply("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"))
	old := serveTLS(t, &tls.Config{Certificates: []tls.Certificate{valid}, MaxVersion: tls.VersionTLS11, MinVersion: tls.VersionTLS10}, stall)
	strict := serveTLS(t, &tls.Config{
		Certificates: []tls.Certificate{valid}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: known, MaxVersion: tls.VersionTLS12,
	}, stall)
	late := serveTLS(t, &tls.Config{Certificates: []tls.Certificate{expired}}, stall)
	check := func(c ipvs.TLSCheck) ipvs.Check { return ipvs.Check{TLS: &c} }
	for _, c := range []probeCase{
		{"handshake", check(ipvs.TLSCheck{}), late, ""},
		{"valid for the address", check(ipvs.TLSCheck{Verify: true, CA: "valid"}), good, ""},
		{"valid for the name", check(ipvs.TLSCheck{Verify: true, CA: "valid", ServerName: "www.example.org"}), good, ""},
		{"another name", check(ipvs.TLSCheck{Verify: true, CA: "valid", ServerName: "example.org"}), good, "certificate is not valid for example.org"},
		{"expired", check(ipvs.TLSCheck{Verify: true, CA: "expired"}), late, "certificate has expired"},
		{"unknown authority", check(ipvs.TLSCheck{Verify: true, CA: "expired"}), good, "certificate is signed by an unknown authority"},
		{"unknown CA", check(ipvs.TLSCheck{Verify: true, CA: "none"}), good, `this director has no CA "none": name it in the agent's configuration`},
		{"lost CA", check(ipvs.TLSCheck{Verify: true, CA: "lost"}), good, "open /nonexistent: no such file or directory"},
		{"old version", check(ipvs.TLSCheck{}), old, ""},
		{"post-quantum only", check(ipvs.TLSCheck{}), serveTLS(t, &tls.Config{Certificates: []tls.Certificate{valid}, CurvePreferences: []tls.CurveID{tls.X25519MLKEM768}}, stall), ""},
		{"client certificate of an unnamed authority", check(ipvs.TLSCheck{Cert: "client"}), serveTLS(t, &tls.Config{
			Certificates: []tls.Certificate{valid}, ClientAuth: tls.RequireAnyClientCert, ClientCAs: others, MaxVersion: tls.VersionTLS12,
		}, stall), ""},
		{"old version with verify", check(ipvs.TLSCheck{Verify: true, CA: "valid"}), old, "remote error: tls: protocol version not supported"},
		{"client certificate", check(ipvs.TLSCheck{Cert: "client"}), strict, ""},
		{"no client certificate", check(ipvs.TLSCheck{}), strict, "remote error: tls: handshake failure"},
		{"ALPN", check(ipvs.TLSCheck{ALPN: []string{"h2"}}), good, "remote error: tls: no application protocol"},
		{"HTTPS", ipvs.Check{HTTP: &ipvs.HTTPCheck{TLS: &ipvs.TLSCheck{Verify: true, CA: "valid"}, Host: "www.example.org:443"}}, good, ""},
		{"no TLS", check(ipvs.TLSCheck{}), serve(t, func(c net.Conn) { _, _ = io.WriteString(c, "220 hello\r\n"); stall(c) }), "the server does not speak TLS"},
		{"stalls", ipvs.Check{TLS: &ipvs.TLSCheck{}, Timeout: short}, serve(t, stall), "timeout after 200ms"},
		{"drips", ipvs.Check{TLS: &ipvs.TLSCheck{}, Timeout: short}, serve(t, drip("\x16\x03\x03\x10\x00\x02\x00\x0f\x00")), "timeout after 200ms"},
		{"floods", check(ipvs.TLSCheck{}), serve(t, flood("", "\x16\x03\x03\x00\x04\x02\xff\xff\xff")), "..."},
		{"refuses", check(ipvs.TLSCheck{}), refusing(t), "connection refused"},
	} {
		c.run(t, p)
	}
}

// TestTrace checks what an operator sees of a single probe.
func TestProbesUseTheCheapKeyExchange(t *testing.T) {
	valid, _ := certificate(t, time.Now().Add(time.Hour))
	server := serveTLS(t, &tls.Config{
		Certificates: []tls.Certificate{valid}, MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if first := hello.SupportedCurves[0]; first != tls.X25519 {
				t.Errorf("the probe prefers %v, want X25519", first)
				return nil, errors.New("too costly")
			}
			return nil, nil
		},
	}, stall)

	probeCase{"handshake", ipvs.Check{TLS: &ipvs.TLSCheck{}}, server, ""}.run(t, New(Config{}))
}

func TestMappedAddressInACertificateIsNoFailure(t *testing.T) {
	valid, _ := certificate(t, time.Now().Add(time.Hour))
	key := valid.PrivateKey.(*ecdsa.PrivateKey)
	plain, mapped := net.ParseIP("2001:db8::1"), net.ParseIP("::ffff:127.0.0.77")
	template := &x509.Certificate{SerialNumber: big.NewInt(1), IPAddresses: []net.IP{plain}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	valid.Certificate = [][]byte{bytes.Replace(der, plain, mapped, 1)}
	server := serveTLS(t, &tls.Config{Certificates: []tls.Certificate{valid}}, stall)

	check := ipvs.Check{Name: "test", TLS: &ipvs.TLSCheck{}, Timeout: ample}
	trace := New(Config{}).Once(t.Context(), check, TargetOf(check, ipvs.ServiceKey{}, server))
	if trace.Passing || !trace.Missing || trace.Reason != errMappedAddress.Error() {
		t.Errorf("%+v, want no result, and the remedy", trace)
	}
}

func TestTrace(t *testing.T) {
	valid, _ := certificate(t, time.Date(2099, 1, 2, 3, 4, 5, 0, time.UTC))
	server := serveTLS(t, &tls.Config{Certificates: []tls.Certificate{valid}}, reply("HTTP/1.1 503 Try later\r\n\r\n"))
	check := ipvs.Check{Name: "web", HTTP: &ipvs.HTTPCheck{TLS: &ipvs.TLSCheck{}}}
	trace := New(Config{}).Once(context.Background(), check, TargetOf(check, ipvs.ServiceKey{}, server))
	var text strings.Builder
	for i, step := range trace.Steps {
		text.WriteString(step.Text + "\n")
		if i > 0 && step.After < trace.Steps[i-1].After || step.After > trace.Took {
			t.Errorf("step %d ends after %v", i, step.After)
		}
	}
	want := []string{
		"connect to " + server.String(), "connected from 127.0.0.1:",
		`TLS 1.3 handshake, certificate for "test" expires on 2099-01-02`, "sent GET /", `answer "HTTP/1.1 503 Try later"`,
	}
	for _, line := range want {
		if !strings.Contains(text.String(), line) {
			t.Errorf("the trace has no line %q:\n%s", line, text.String())
		}
	}
	if trace.Reason != "status 503, want 200-299" || trace.Passing || trace.Missing {
		t.Errorf("the trace ends with %+v", trace)
	}
}

func TestSetNamed(t *testing.T) {
	valid, files := certificate(t, time.Now().Add(time.Hour))
	_, other := certificate(t, time.Now().Add(time.Hour))
	p := run(t, Config{CAs: map[string]string{"ca": other.Certificate}})
	check := ipvs.Check{Name: "tls", TLS: &ipvs.TLSCheck{Verify: true, CA: "ca"}, Interval: short, Timeout: ipvs.Duration(10 * time.Second), Rise: 1, Fall: 1}
	server := serveTLS(t, &tls.Config{Certificates: []tls.Certificate{valid}}, stall)
	p.Set(Work{Checks: ipvs.Checks{check}, Targets: []Target{TargetOf(check, ipvs.ServiceKey{}, server)}})
	await(t, p, func(r []Result) bool { return len(r) == 1 && !r[0].Passing })
	p.SetNamed(Named{CAs: map[string]string{"ca": files.Certificate}})
	await(t, p, func(r []Result) bool { return len(r) == 1 && r[0].Passing })
}
