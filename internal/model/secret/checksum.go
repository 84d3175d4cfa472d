package secret

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"regexp"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// A secret from New is checkedPrefix, random characters, checkedMark and the Checksum of all before the mark.
// The keys derive from the whole line, so a release that knows nothing of this form derives the same ones.
const (
	checkedPrefix = "ihs1_"
	checkedMark   = ".sum"
)

var checkedEnd = lazy.MustCompile(regexp.QuoteMeta(checkedMark) + `[0-9a-f]{8}$`)

// New returns a random secret, as one word that needs no quotes. Parse refuses it if characters are missing or wrong.
func New() string {
	random := make([]byte, 32)
	_, _ = rand.Read(random) // never fails
	text := checkedPrefix + base64.RawURLEncoding.EncodeToString(random)
	return text + checkedMark + Checksum(text)
}

// Checksum returns eight characters that detect a damaged copy of text.
func Checksum(text string) string {
	sum := sha256.Sum256([]byte("ipvs-ha 1 checksum " + text))
	return hex.EncodeToString(sum[:4])
}

// HasChecksum reports whether line begins or ends like a secret from New.
func HasChecksum(line string) bool {
	return strings.HasPrefix(line, checkedPrefix) || checkedEnd().MatchString(line)
}

func damaged(line string) bool {
	text, sum, _ := strings.Cut(line, checkedMark)
	return HasChecksum(line) && sum != Checksum(text)
}
