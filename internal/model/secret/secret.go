// Package secret derives keys and certificates from the secret that the nodes of a cluster share.
// The nodes use them to authenticate each other and to encrypt their traffic.
package secret

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
	"unicode/utf8"

	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

const (
	// MinLength is the minimum length of a secret, in bytes.
	MinLength = 32
	// GossipKeyLength is the length of an AES-256 key, in bytes.
	GossipKeyLength = 32

	maxFile    = 4 << 10
	maxSecrets = 2
)

// Secret is the shared secret of a cluster. During rotation it holds two secrets: nodes
// use the first and accept both.
type Secret struct {
	secrets [][]byte
	written time.Time
}

// Written returns when the file of Read was last changed.
func (s *Secret) Written() time.Time { return s.written }

// Read reads the secret from a file. The file contains one or two lines of at least MinLength printable
// ASCII characters. Read returns an error if users other than the owner and the group can read or
// write the file.
func Read(path string) (*Secret, error) {
	s, err := read(path)
	if err != nil {
		return nil, fmt.Errorf("secret file %s: %w", path, err)
	}
	return s, nil
}

func read(path string) (*Secret, error) {
	info, err := os.Stat(path) // before Open, which would block on a pipe
	switch {
	case err != nil:
		return nil, errors.Unwrap(err) // drops the path, which Read adds
	case !info.Mode().IsRegular():
		return nil, errors.New("not a regular file")
	case info.Mode().Perm()&0o007 != 0:
		return nil, fmt.Errorf("mode %04o gives all users access; run chmod 600, and create a new secret if another user may have read this one", info.Mode().Perm())
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	switch {
	case err != nil:
		return nil, errors.Unwrap(err)
	case len(text) > maxFile:
		return nil, fmt.Errorf("longer than %d bytes", maxFile)
	}

	s, err := Parse(text)
	if err != nil {
		return nil, err
	}
	s.written = info.ModTime()
	return s, nil
}

// Parse parses the content of a secret file. See Read for the format.
func Parse(data []byte) (*Secret, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("the file %w; a secret has no bytes other than printable ASCII, and you can copy it from another node", err)
	}
	s := &Secret{}
	for line := range bytes.Lines(text) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			continue
		}
		n := len(s.secrets) + 1
		odd := bytes.IndexFunc(line, func(r rune) bool { return r < '!' || r > '~' })
		switch {
		case n > maxSecrets:
			return nil, fmt.Errorf("more than %d lines; the first line is the secret in use, and the second another secret that is accepted", maxSecrets)
		case (odd >= 0 || len(line) < MinLength) && (bytes.HasPrefix(line, []byte("{{")) || bytes.HasPrefix(line, []byte("${"))):
			return nil, fmt.Errorf("secret %d is a placeholder of a template; render the template first", n)
		case odd >= 0:
			r, _ := utf8.DecodeRune(line[odd:])
			return nil, fmt.Errorf("secret %d has characters other than printable ASCII: character %d is %s; the line must hold only the secret: copy the file from another node, or for a new cluster create one with: head -c 32 /dev/urandom | base64", n, odd+1, describe(r))
		case damaged(string(line)):
			return nil, fmt.Errorf("secret %d is incomplete or mistyped: its checksum does not fit; copy it again from another node, where ipvs-ha members add prints it", n)
		case len(line) < MinLength:
			return nil, fmt.Errorf("secret %d has %d characters but needs at least %d; create one with: head -c 32 /dev/urandom | base64", n, len(line), MinLength)
		}
		s.secrets = append(s.secrets, bytes.Clone(line))
	}
	if len(s.secrets) == 0 {
		return nil, errors.New("the file is empty")
	}
	return s, nil
}

// describe names a character that no secret has.
func describe(r rune) string {
	switch r {
	case ' ':
		return "a space"
	case '\t':
		return "a tab"
	case '\u00a0':
		return "a no-break space"
	case utf8.RuneError:
		return "not text"
	}
	return fmt.Sprintf("%U", r)
}

// GossipKeys returns one key of GossipKeyLength bytes for each secret. The first is for sending.
func (s *Secret) GossipKeys() ([][]byte, error) {
	return s.derive("ipvs-ha 1 gossip", GossipKeyLength)
}

// DatagramKeys returns one 32-byte key for each secret, for the datagrams between nodes. The first
// key is for sending.
func (s *Secret) DatagramKeys() ([][]byte, error) {
	return s.derive("ipvs-ha 1 datagrams", 32)
}

// ClientSeed returns the key for the hashes that stand for the addresses of clients.
func (s *Secret) ClientSeed() (uint64, error) {
	keys, err := s.derive("ipvs-ha 1 clients", 8)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(keys[0]), nil
}

// derive derives a key from each secret for the given purpose.
func (s *Secret) derive(purpose string, length int) ([][]byte, error) {
	var keys [][]byte
	for _, secret := range s.secrets {
		key, err := hkdf.Key(sha256.New, secret, nil, purpose, length)
		if err != nil {
			return nil, fmt.Errorf("derive a key from the secret: %w", err)
		}
		keys = append(keys, key)
	}
	return keys, nil
}
