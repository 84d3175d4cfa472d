package mail

import (
	"crypto/x509"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

const (
	maxPasswordFile = 4 << 10 // bytes
	maxCAFile       = 4 << 20
)

// readPassword returns the password in the file at path, or "" if path is empty. Errors do not show it.
func readPassword(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	data, mode, err := readFile(path, maxPasswordFile)
	if err != nil {
		return "", fmt.Errorf("mail.password_file: %w", err)
	}
	text, err := textfile.Decode(data)
	password := strings.TrimRight(string(text), "\r\n")
	switch {
	case mode&0o007 != 0:
		return "", fmt.Errorf("mail.password_file %s: mode %04o gives all users access; run chgrp ipvs-ha and chmod 640", path, mode)
	case err != nil:
		return "", fmt.Errorf("mail.password_file %s %w", path, err)
	case password == "" || !utf8.ValidString(password) || strings.ContainsFunc(password, unicode.IsControl):
		return "", fmt.Errorf("mail.password_file %s: want one line with the password and nothing else, in UTF-8", path)
	}
	return password, nil
}

// readCAs returns the certificates in the file at path, or nil, which means the host's, if path is empty.
func readCAs(path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil
	}
	data, _, err := readFile(path, maxCAFile)
	if err != nil {
		return nil, fmt.Errorf("mail.ca: %w", err)
	}
	pool, err := textfile.CertPool(data, path)
	if err != nil {
		return nil, fmt.Errorf("mail.ca: %w", err)
	}
	return pool, nil
}

func readFile(path string, limit int64) ([]byte, fs.FileMode, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, 0, err
	}
	if !info.Mode().IsRegular() || info.Size() > limit { // opening a pipe would block
		return nil, 0, fmt.Errorf("%s is not a regular file of at most %d KiB", path, limit>>10)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, fmt.Errorf("%w; the agent's user, usually ipvs-ha, must be able to read it", err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, limit))
	return data, info.Mode().Perm(), err
}
