package secret

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"testing"
)

// TestAPIAuthorityStays checks that tokens stay valid for nodes of other releases.
func TestAPIAuthorityStays(t *testing.T) {
	_, fingerprint, err := parse(t, one).API()
	if err != nil {
		t.Fatal(err)
	}
	const want = "8b10b3337af5d14254f786ad930829d9c09d33a6d293d7c325c54611b2b476f2"
	if got := hex.EncodeToString(fingerprint[:]); got != want {
		t.Errorf("the fingerprint is %s, want %s", got, want)
	}
}

func TestPinAPI(t *testing.T) {
	for name, tt := range map[string]struct {
		client string // the secret when the token was created
		server []string
		ok     bool
	}{
		"same":           {one, []string{one}, true},
		"other cluster":  {one, []string{two}, false},
		"new one is in":  {one, []string{one, two}, true},
		"new one is out": {one, []string{two, one}, true},
		"old one is out": {one, []string{two}, false},
	} {
		_, fingerprint, err := parse(t, tt.client).API()
		if err != nil {
			t.Fatal(err)
		}
		server, _, err := parse(t, tt.server...).API("d1")
		if err != nil {
			t.Fatal(err)
		}
		if clientErr, _ := handshake(t, PinAPI(fingerprint), server); (clientErr == nil) != tt.ok {
			t.Errorf("%s: %v", name, clientErr)
		}
	}
}

// TestAPICertificate connects a client that checks names, such as curl with the authority's certificate.
func TestAPICertificate(t *testing.T) {
	server, _, err := parse(t, one).API("d1", "10.9.0.11")
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := server.GetCertificate(&tls.ClientHelloInfo{})
	if err != nil {
		t.Fatal(err)
	}
	authority, err := x509.ParseCertificate(certificate.Certificate[1])
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(authority)
	for name, ok := range map[string]bool{"d1": true, "10.9.0.11": true, APIName: true, "d2": false} {
		if err, _ := handshake(t, &tls.Config{RootCAs: pool, ServerName: name}, server); (err == nil) != ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestAPIIsNoMember checks that neither side of the API can take part in the cluster.
func TestAPIIsNoMember(t *testing.T) {
	member, err := parse(t, one).TLS()
	if err != nil {
		t.Fatal(err)
	}
	server, _, err := parse(t, one).API()
	if err != nil {
		t.Fatal(err)
	}
	own, err := server.GetCertificate(&tls.ClientHelloInfo{})
	if err != nil {
		t.Fatal(err)
	}
	if err, _ := handshake(t, member, server); err == nil {
		t.Error("a member trusts a server of the API")
	}
	if err, _ := handshake(t, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*own}}, member); err == nil {
		t.Error("a member accepts a certificate of the API")
	}
}
