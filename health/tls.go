package health

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// reloadAfter is the age at which a TLS client's files are reloaded.
const reloadAfter = time.Minute

// tlsClient holds the TLS settings of a check.
type tlsClient struct {
	check  ipvs.TLSCheck
	config *Config

	mu     sync.Mutex
	loaded time.Time
	ready  *tls.Config
}

// tlsClient returns nil for a nil check.
func (p *Prober) tlsClient(c *ipvs.TLSCheck) *tlsClient {
	if c == nil {
		return nil
	}
	return &tlsClient{check: *c, config: &p.config}
}

// clientConfig returns the configuration for a server whose name is host, unless the check names
// another. Its errors match ErrNoResult.
func (c *tlsClient) clientConfig(host string, protocols ...string) (*tls.Config, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ready == nil || time.Since(c.loaded) > reloadAfter {
		ready, err := c.load()
		if err != nil {
			return nil, noResult{err}
		}
		c.ready, c.loaded = ready, time.Now()
	}
	config := c.ready.Clone()
	if config.ServerName == "" {
		config.ServerName = host
	}
	if len(config.NextProtos) == 0 {
		config.NextProtos = protocols
	}
	return config, nil
}

func (c *tlsClient) load() (*tls.Config, error) {
	config := &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: c.check.ServerName,
		InsecureSkipVerify: !c.check.Verify, NextProtos: c.check.ALPN,
	}
	if c.check.CA != "" {
		path := c.config.CAs[c.check.CA]
		if path == "" {
			return nil, fmt.Errorf("this director has no CA %q: name it in the agent's configuration", c.check.CA)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s contains no certificate in PEM format", path)
		}
	}
	if c.check.Cert != "" {
		files, found := c.config.Certificates[c.check.Cert]
		if !found {
			return nil, fmt.Errorf("this director has no client certificate %q: name it in the agent's configuration", c.check.Cert)
		}
		certificate, err := tls.LoadX509KeyPair(files.Certificate, files.Key)
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return config, nil
}

// dialTLS connects and performs the TLS handshake, using the host's name if the check specifies none.
func (a *attempt) dialTLS(ctx context.Context, c *tlsClient, host string, protocols ...string) (*tls.Conn, error) {
	config, err := c.clientConfig(host, protocols...)
	if err != nil {
		return nil, err
	}
	raw, err := a.dialTCP(ctx)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, err
	}
	a.noteTLS(conn.ConnectionState())
	return conn, nil
}

func (a *attempt) noteTLS(state tls.ConnectionState) {
	if a.trace == nil || len(state.PeerCertificates) == 0 {
		return
	}
	certificate := state.PeerCertificates[0]
	a.note("%s handshake, certificate for %s expires on %s", tls.VersionName(state.Version),
		quote(certificate.Subject.CommonName), certificate.NotAfter.UTC().Format(time.DateOnly))
}

func askTLS(c *tlsClient) question {
	return func(ctx context.Context, a *attempt) error {
		conn, err := a.dialTLS(ctx, c, hostOf(a.target.Address))
		if err != nil {
			return err
		}
		return conn.NetConn().Close()
	}
}

func hostOf(a netip.AddrPort) string { return a.Addr().String() }
