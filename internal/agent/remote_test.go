package agent

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
)

// TestOwnCertificateKeepsTokens adds api.certificate to a node whose tokens pin the cluster's authority.
func TestOwnCertificateKeepsTokens(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	shared, err := secret.Parse([]byte(strings.Repeat("x", secret.MinLength)))
	must(err)
	cfg := configs.Dev(t.TempDir())
	cfg.API.Listen = netip.MustParseAddrPort("127.0.0.1:7402")
	_, authority, err := remoteTLS(cfg, shared)
	must(err)

	other, err := secret.Parse([]byte(strings.Repeat("y", secret.MinLength)))
	must(err)
	issuer, _, err := other.API("lb.example.org")
	must(err)
	own, err := issuer.GetCertificate(&tls.ClientHelloInfo{})
	must(err)
	key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	must(err)
	cfg.API.Certificate, cfg.API.Key = filepath.Join(t.TempDir(), "api.pem"), filepath.Join(t.TempDir(), "api.key")

	// Each part has a byte order mark, as if it was saved on Windows and joined with cat.
	saved := func(kind string, der []byte) string {
		return "\ufeff" + string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	must(os.WriteFile(cfg.API.Certificate, []byte(saved("CERTIFICATE", own.Certificate[0])+saved("CERTIFICATE", own.Certificate[1])), 0o600))
	must(os.WriteFile(cfg.API.Key, []byte(saved("PRIVATE KEY", key)), 0o600))
	server, _, err := remoteTLS(cfg, shared)
	must(err)

	chain := func(name string) []*x509.Certificate {
		c, err := server.GetCertificate(&tls.ClientHelloInfo{ServerName: name})
		must(err)
		var list []*x509.Certificate
		for _, der := range c.Certificate {
			one, err := x509.ParseCertificate(der)
			must(err)
			list = append(list, one)
		}
		return list
	}
	pinned := secret.PinAPI(authority)
	if err := pinned.VerifyConnection(tls.ConnectionState{PeerCertificates: chain(pinned.ServerName)}); err != nil {
		t.Errorf("an older token: %v", err)
	}
	for _, name := range []string{"lb.example.org", ""} {
		if got := chain(name); len(got) != 2 || !got[0].Equal(own.Leaf) {
			t.Errorf("a browser that asks for %q does not get api.certificate", name)
		}
	}
}
