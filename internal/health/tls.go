package health

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// reloadAfter is the age at which a TLS client's files are reloaded.
const reloadAfter = time.Minute

// tlsClient holds the TLS settings of a check.
type tlsClient struct {
	check ipvs.TLSCheck
	named *atomic.Pointer[Named]

	mu     sync.Mutex
	loaded time.Time
	from   *Named // of ready
	ready  *tls.Config
}

// tlsClient returns nil for a nil check.
func (p *Prober) tlsClient(c *ipvs.TLSCheck) *tlsClient {
	if c == nil {
		return nil
	}
	return &tlsClient{check: *c, named: &p.named}
}

// clientConfig returns the configuration for a server whose name is host, unless the check names
// another. Its errors match ErrNoResult.
func (c *tlsClient) clientConfig(host string, protocols ...string) (*tls.Config, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if named := c.named.Load(); c.from != named || time.Since(c.loaded) > reloadAfter {
		ready, err := c.load(named)
		if err != nil {
			return nil, noResult{err}
		}
		c.ready, c.loaded, c.from = ready, time.Now(), named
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

// load reads the check's files. Whatever it allows, crypto/tls lacks:
//   - SSL 3, and SHA-1 handshake signatures in TLS 1.2;
//   - DHE, CCM, ARIA and Camellia ciphers, and AES-256 in CBC mode with SHA-2;
//   - elliptic curves other than X25519, P-256, P-384 and P-521;
//   - DSA, Ed448 and RSA-PSS keys, RSA keys outside 1024 to 8192 bits, and malformed certificates.
func (c *tlsClient) load(named *Named) (*tls.Config, error) {
	config := &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: c.check.ServerName,
		InsecureSkipVerify: !c.check.Verify, NextProtos: c.check.ALPN,
		Renegotiation: tls.RenegotiateFreelyAsClient, // some servers ask for a client certificate in this way
	}
	if !c.check.Verify { // the probe trusts anybody, so strong encryption would protect nothing
		config.MinVersion = tls.VersionTLS10
		for _, suite := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
			config.CipherSuites = append(config.CipherSuites, suite.ID)
		}
	}
	if c.check.CA != "" {
		path := named.CAs[c.check.CA]
		if path == "" {
			return nil, fmt.Errorf("this director has no CA %q: name it in the agent's configuration", c.check.CA)
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if config.RootCAs, err = textfile.CertPool(data, path); err != nil {
			return nil, err
		}
	}
	if c.check.Cert != "" {
		files, found := named.Certificates[c.check.Cert]
		if !found {
			return nil, fmt.Errorf("this director has no client certificate %q: name it in the agent's configuration", c.check.Cert)
		}
		certificate, err := textfile.LoadKeyPair(files.Certificate, files.Key)
		if err != nil {
			return nil, err
		}
		// Like curl, send it even if the server names other authorities.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certificate, nil }
	}
	return config, nil
}

// dialTLS connects and performs the TLS handshake, using the host's name if the check specifies none.
// Without a client, it only connects.
func (a *attempt) dialTLS(ctx context.Context, c *tlsClient, host string, protocols ...string) error {
	if c == nil {
		_, err := a.dialTCP(ctx)
		return err
	}
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	config, err := c.clientConfig(strings.Trim(host, "[]"), protocols...)
	if err != nil {
		return err
	}
	// A post-quantum key makes the ClientHello longer than a packet, which some servers cannot read. So only
	// servers that refuse the others get one.
	for _, curves := range [][]tls.CurveID{{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}, nil} {
		if a.conn != nil {
			a.conn.release()
			a.conn, a.tls, config = nil, nil, config.Clone()
		}
		if _, err := a.dialTCP(ctx); err != nil {
			return err
		}
		config.CurvePreferences = curves
		a.tls = tls.Client(a.conn, config)
		if err = a.backlog.handshake(a.tls, a.conn); err == nil {
			a.noteTLS(a.tls.ConnectionState())
			return nil
		}
		if hasMappedAddress(err) {
			return errMappedAddress
		}
		if !isHandshakeFailure(err) || a.tls.ConnectionState().CipherSuite != 0 {
			return err
		}
	}
	return fmt.Errorf("%w (no common cipher, or a wrong server_name)", err)
}

// errMappedAddress is no failure of the server: its clients accept such a certificate, and only crypto/x509 does not.
var errMappedAddress = noResult{errors.New("cannot read a certificate with an address like ::ffff:10.0.0.1; reissue it with plain IPv4")}

// hasMappedAddress goes by the text, because crypto/tls does not wrap the parser's errors.
func hasMappedAddress(err error) bool {
	return strings.Contains(err.Error(), "IPv4-mapped IPv6 address")
}

// isHandshakeFailure reports whether the server has sent an alert that it accepts none of our offers.
func isHandshakeFailure(err error) bool {
	const handshakeFailure, insufficientSecurity = tls.AlertError(40), tls.AlertError(71)
	remote, ok := errors.AsType[*net.OpError](err) // the type of received alerts is not exported
	return ok && (remote.Err.Error() == handshakeFailure.Error() || remote.Err.Error() == insufficientSecurity.Error())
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
		err := a.dialTLS(ctx, c, hostOf(a.target.Address))
		if err == nil && a.speaksHTTP2() { // leaving without a word is a protocol error
			a.goodbye = func() { _, _ = io.WriteString(a.tls, preface+goAway) }
		}
		return err
	}
}

// hostOf returns an address as in a Host header. A zone means nothing to the server.
func hostOf(a netip.AddrPort) string {
	return netip.AddrPortFrom(a.Addr().WithZone(""), a.Port()).String()
}
