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

	"github.com/ipvs-ha/ipvs-ha/internal/secret"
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
	checkedPrefix    = "iha2_"
	maxCredential    = 4 << 10 // characters
)

var errCredential = errors.New("not a token: a token begins with " + checkedPrefix + " or " + credentialPrefix + ", and ipvs-ha token create prints it once")

// String returns c as one word.
func (c Credential) String() string {
	text := append(bytes.Clone(c.Secret[:]), c.Authority[:]...)
	text = append(text, strings.Join(c.Addresses, ",")...)
	return credentialPrefix + base64.RawURLEncoding.EncodeToString(text)
}

// Checked returns c as one word for people to copy: a checksum, followed by the form of String. The checksum
// comes first, so that a word that is cut short still has it. Older releases read only the form of String.
func (c Credential) Checked() string {
	text := c.String()
	return checkedPrefix + secret.Checksum(text) + "_" + text
}

// ParseCredential reads the forms that String and Checked return. The error does not contain the text.
func ParseCredential(text string) (c Credential, err error) {
	text = strings.TrimSpace(text)
	if checked, ok := strings.CutPrefix(text, checkedPrefix); ok {
		var sum string
		if sum, text, _ = strings.Cut(checked, "_"); sum != secret.Checksum(text) {
			return Credential{}, errors.New("the token is incomplete or mistyped: its checksum does not fit; copy the whole line again")
		}
	}
	encoded, ok := strings.CutPrefix(text, credentialPrefix)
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
