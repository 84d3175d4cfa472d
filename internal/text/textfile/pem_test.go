package textfile

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"
)

// authority adds a new certificate to pool, and returns it as PEM.
func authority(t *testing.T, pool *x509.CertPool) string {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}

	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	if !pool.AppendCertsFromPEM(text) {
		t.Fatal("the certificate is not valid")
	}
	return string(text)
}

func TestBundleLosesNoCertificate(t *testing.T) {
	both := x509.NewCertPool()
	first := authority(t, both)
	second := authority(t, both)
	wide := func(ascii string) string { return "\xff\xfe" + strings.Join(strings.Split(ascii, ""), "\x00") + "\x00" }

	for name, data := range map[string]string{
		"a mark":            mark + first + second,
		"two marks":         mark + first + mark + second,
		"no last line end":  mark + strings.TrimSpace(first) + mark + second,
		"CR LF":             strings.ReplaceAll(mark+first+mark+second, "\n", "\r\n"),
		"UTF-16":            wide(first) + wide(second),
		"a Latin-1 comment": mark + "caf\xe9\n" + first + second,
		"a NUL at the end":  first + second + "\x00",
	} {
		if got, err := CertPool([]byte(data), "ca.pem"); err != nil || !got.Equal(both) {
			t.Errorf("%s: the pool lacks a certificate: %v", name, err)
		}
	}

	for name, c := range map[string]struct{ data, want string }{
		"UTF-8, then UTF-16":      {mark + first + wide(second), "ca.pem is not text"},
		"UTF-16, then UTF-8":      {wide(first) + second, "ca.pem begins as UTF-16"},
		"the same, a byte longer": {wide(first) + second + "\n", "ca.pem begins as UTF-16"},
		"CR alone":                {strings.ReplaceAll(first, "\n", "\r"), "ca.pem has lines that end with CR"},
		"empty":                   {mark, "ca.pem contains no certificate"},
	} {
		if _, err := CertPool([]byte(c.data), "ca.pem"); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
