package access

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// Credential holds everything a client needs to use the API from another machine.
type Credential struct {
	Secret Secret
	// Authority identifies the certificate authority of the cluster's API: the SHA-256 of its public key. The zero
	// value means the authorities that the client's host trusts.
	Authority [sha256.Size]byte
	Addresses []string // HOST:PORT of the nodes' API, in the order in which a client tries them
}

// Secret is the random part of a token.
type Secret [32]byte

// Sum returns the SHA-256 of s, by which the cluster identifies the token.
func (s Secret) Sum() [sha256.Size]byte { return sha256.Sum256(s[:]) }

// NewSecret returns a random secret.
func NewSecret() (s Secret) {
	rand.Read(s[:]) // never fails
	return s
}

const (
	credentialPrefix = "iha1_"
	maxCredential    = 4 << 10 // characters
)

var errCredential = errors.New("not a token: a token begins with " + credentialPrefix + ", and ipvs-ha token create prints it once")

// String returns c as one word.
func (c Credential) String() string {
	text := append(bytes.Clone(c.Secret[:]), c.Authority[:]...)
	text = append(text, strings.Join(c.Addresses, ",")...)
	return credentialPrefix + base64.RawURLEncoding.EncodeToString(text)
}

// ParseCredential reads the form that String returns. The error does not contain the text.
func ParseCredential(text string) (c Credential, err error) {
	encoded, ok := strings.CutPrefix(strings.TrimSpace(text), credentialPrefix)
	if !ok || len(encoded) > maxCredential {
		return Credential{}, errCredential
	}
	data, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || len(data) < len(c.Secret)+len(c.Authority) {
		return Credential{}, errors.New("the token is damaged or incomplete")
	}
	data = data[copy(c.Secret[:], data):]
	data = data[copy(c.Authority[:], data):]
	if len(data) == 0 {
		return c, nil
	}
	c.Addresses = strings.Split(string(data), ",")
	for _, address := range c.Addresses {
		if err := CheckAddress(address); err != nil {
			return Credential{}, fmt.Errorf("the token is damaged: %w", err)
		}
	}
	return c, nil
}

// The secret of a credential from NewCredential ends in sumMark and a checksum. Inside the secret, they leave the form
// of a token as all releases read it, and survive in a token that is cut short.
const (
	sumMark = "\xf0sum"
	sumAt   = len(Secret{}) - 4
	markAt  = sumAt - len(sumMark)
)

// NewCredential returns a credential with a random secret, and a checksum for CheckCopy.
func NewCredential(authority [sha256.Size]byte, addresses []string) Credential {
	c := Credential{Secret: NewSecret(), Authority: authority, Addresses: addresses}
	copy(c.Secret[markAt:], sumMark)
	c.Secret = c.summed()
	return c
}

// summed returns the secret with the checksum of the rest of c.
func (c Credential) summed() Secret {
	clear(c.Secret[sumAt:])
	sum := sha256.Sum256([]byte(c.String()))
	copy(c.Secret[sumAt:], sum[:])
	return c.Secret
}

// CheckCopy returns an error if c differs from what NewCredential returned. Other credentials have no checksum, and
// pass. Servers do not check it, because a client may replace the addresses.
func (c Credential) CheckCopy() error {
	if string(c.Secret[markAt:sumAt]) == sumMark && c.Secret != c.summed() {
		return errors.New("the token is incomplete or mistyped: its checksum does not fit; copy the whole line again")
	}
	return nil
}

// CheckAddress returns an error unless address is HOST:PORT.
func CheckAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	if _, noIP := netip.ParseAddr(host); noIP != nil && (host == "" || strings.Trim(host, letters) != "") || err != nil {
		return fmt.Errorf("%q is not HOST:PORT", address)
	}
	return nil
}

// letters are the characters of host names.
const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-"
