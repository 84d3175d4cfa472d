package textfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
)

// CertPool returns the certificates in data, which is the content of the PEM file name.
func CertPool(data []byte, name string) (*x509.CertPool, error) {
	text, err := decodePEM(data, name)
	if err != nil {
		return nil, err
	}

	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no certificate in PEM format", name)
	}
	return pool, nil
}

// LoadKeyPair is tls.LoadX509KeyPair for files as editors save them.
func LoadKeyPair(certificateFile, keyFile string) (tls.Certificate, error) {
	certificate, err := readPEM(certificateFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(certificate, key)
}

func readPEM(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return decodePEM(data, path)
}

// decodePEM is Decode for a bundle that may be joined from several files. Package pem silently skips what it cannot read.
func decodePEM(data []byte, name string) ([]byte, error) {
	text, err := convert(data)
	if err == nil {
		// Some programs write the NUL that ends a string in C.
		err = check(bytes.TrimRight(text, "\x00\r\n"))
	}

	// After a part in UTF-16, one in UTF-8 turns into other letters.
	if isUTF16(data) && bytes.Contains(data, []byte("-----BEGIN ")) {
		err = errDamaged
	}
	if err != nil {
		return nil, fmt.Errorf("%s %w", name, err)
	}

	// If a part lacks its last line end, the next one's mark is within a line.
	return bytes.ReplaceAll(text, []byte(mark), []byte("\n")), nil
}
