package agent

import (
	"crypto/tls"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

// remoteTLS returns the TLS configuration of api.listen, and the fingerprint of the authority that clients
// trust, on all nodes with the same secret. The fingerprint is zero without a secret, and if the certificate
// comes from a file. Tokens that have the fingerprint then still get the authority's certificate, so a certificate
// for browsers can be added without replacing them.
func remoteTLS(cfg configs.Config, shared *secret.Secret) (*tls.Config, [32]byte, error) {
	var derived *tls.Config
	if shared != nil {
		config, authority, err := shared.API(cfg.Node, cfg.API.Listen.Addr().String(), cfg.Cluster.Address.String())
		if err != nil || cfg.API.Certificate == "" {
			return config, authority, err
		}
		derived = config
	}
	if !cfg.API.Listen.IsValid() {
		return nil, [32]byte{}, nil
	}
	file := &certificateFile{certificate: cfg.API.Certificate, key: cfg.API.Key}
	choose := func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if derived != nil && secret.IsPinned(hello.ServerName) {
			return derived.GetCertificate(hello)
		}
		return file.get(hello)
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: choose}, [32]byte{}, nil
}

// loadedSecrets returns what binds tokens to shared, which may be nil.
func loadedSecrets(shared *secret.Secret) (replica.Secrets, error) {
	if shared == nil {
		return replica.Secrets{}, nil
	}

	authorities, err := shared.Authorities()
	return replica.Secrets{Authorities: authorities, Written: shared.Written()}, err
}

// checkCertificate returns an error if api.certificate is set and cannot be used.
func checkCertificate(cfg configs.Config) error {
	if cfg.API.Certificate == "" {
		return nil
	}
	_, err := (&certificateFile{certificate: cfg.API.Certificate, key: cfg.API.Key}).get(nil)
	return err
}

// certificateFile is a certificate that is reloaded when its file changes.
type certificateFile struct {
	certificate, key string // paths

	mu     sync.Mutex
	loaded *tls.Certificate
	at     time.Time // the modification time of the file that was read last
}

// get returns the newest certificate. While the files do not match, it returns the previous one.
func (f *certificateFile) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	info, err := os.Stat(f.certificate)
	if err == nil && info.ModTime().Equal(f.at) && f.loaded != nil {
		return f.loaded, nil
	}
	var read tls.Certificate
	if err == nil {
		read, err = textfile.LoadKeyPair(f.certificate, f.key)
	}
	switch {
	case err == nil:
		f.loaded, f.at = &read, info.ModTime()
	case f.loaded == nil:
		return nil, fmt.Errorf("api.certificate: %w", err)
	}
	return f.loaded, nil
}
