package secret

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"net"
	"strings"
)

// APIName is a name in every node's API certificate, for clients that check names.
const APIName = "api.ipvs-ha"

// API returns a configuration for the cluster's API servers, and the fingerprint of the authority
// that clients trust. The authority's key is derived from the secret for this purpose only: an API client
// or certificate is not trusted on the cluster port. hosts are the names and IP addresses of this
// node. While the secret is being rotated, clients of both authorities can connect.
//
// The keys use P-256, because browsers do not support Ed25519.
func (s *Secret) API(hosts ...string) (*tls.Config, [sha256.Size]byte, error) {
	var newest [sha256.Size]byte
	seeds, err := s.apiSeeds()
	if err != nil {
		return nil, newest, err
	}
	own := map[string]*tls.Certificate{} // by the name that clients of the authority send
	var first *tls.Certificate
	for i, seed := range seeds {
		certificate, fingerprint, err := apiCertificate(seed, hosts)
		if err != nil {
			return nil, newest, fmt.Errorf("create the API certificate: %w", err)
		}
		own[authorityName(fingerprint)] = certificate
		if i == 0 {
			first, newest = certificate, fingerprint
		}
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if c := own[hello.ServerName]; c != nil {
				return c, nil
			}
			return first, nil
		},
	}, newest, nil
}

// Authorities returns the fingerprint of each secret's authority. The first is the one that API returns.
func (s *Secret) Authorities() (fingerprints [][sha256.Size]byte, err error) {
	seeds, err := s.apiSeeds()
	if err != nil {
		return nil, err
	}

	for _, seed := range seeds {
		_, fingerprint, err := apiCertificate(seed, nil)
		if err != nil {
			return nil, fmt.Errorf("create the API certificate: %w", err)
		}
		fingerprints = append(fingerprints, fingerprint)
	}
	return fingerprints, nil
}

func (s *Secret) apiSeeds() ([][]byte, error) { return s.derive("ipvs-ha 1 api authority", 48) }

// PinAPI returns a configuration for clients that trust only the authority with that fingerprint, regardless
// of the server's name.
func PinAPI(fingerprint [sha256.Size]byte) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		ServerName:         authorityName(fingerprint),
		InsecureSkipVerify: true, // VerifyConnection verifies instead
		VerifyConnection: func(state tls.ConnectionState) error {
			chain := state.PeerCertificates
			if len(chain) != 2 || fingerprintOf(chain[1]) != fingerprint {
				return errors.New("the server belongs to another cluster, or the cluster has a new secret: log in with a new token")
			}
			return chain[0].CheckSignatureFrom(chain[1])
		},
	}
}

// IsPinned reports whether a client that sends this server name trusts only an authority derived from a secret.
func IsPinned(serverName string) bool { return strings.HasSuffix(serverName, "."+APIName) }

// authorityName is the server name by which a server with two secrets finds the right certificate.
func authorityName(fingerprint [sha256.Size]byte) string {
	return hex.EncodeToString(fingerprint[:16]) + "." + APIName
}

func fingerprintOf(authority *x509.Certificate) [sha256.Size]byte {
	return sha256.Sum256(authority.RawSubjectPublicKeyInfo)
}

// apiCertificate returns a certificate with a new key, signed by the authority derived from seed, and the
// authority's fingerprint.
func apiCertificate(seed []byte, hosts []string) (*tls.Certificate, [sha256.Size]byte, error) {
	fail := func(err error) (*tls.Certificate, [sha256.Size]byte, error) { return nil, [sha256.Size]byte{}, err }
	key, err := keyFromSeed(seed)
	if err != nil {
		return fail(err)
	}
	authority, err := sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: "ipvs-ha API"}, KeyUsage: x509.KeyUsageCertSign,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
	}, nil, key.Public(), key)
	if err != nil {
		return fail(err)
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return fail(err)
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: APIName}, DNSNames: []string{APIName},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	leaf, err := sign(template, authority, private.Public(), key)
	if err != nil {
		return fail(err)
	}
	return &tls.Certificate{Certificate: [][]byte{leaf.Raw, authority.Raw}, PrivateKey: private, Leaf: leaf}, fingerprintOf(authority), nil
}

// sign completes template. A nil parent makes the certificate self-signed.
func sign(template, parent *x509.Certificate, public crypto.PublicKey, key *ecdsa.PrivateKey) (*x509.Certificate, error) {
	template.NotBefore, template.NotAfter = notBefore, notAfter
	if parent == nil {
		parent = template
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// keyFromSeed derives a P-256 key from a random 48-byte seed (FIPS 186-5, A.2.1).
func keyFromSeed(seed []byte) (*ecdsa.PrivateKey, error) {
	curve := elliptic.P256()
	one := big.NewInt(1)
	d := new(big.Int).SetBytes(seed)
	d.Mod(d, new(big.Int).Sub(curve.Params().N, one)).Add(d, one)
	return ecdsa.ParseRawPrivateKey(curve, d.FillBytes(make([]byte, 32)))
}
