package api

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const (
	// MaxTimeout is the longest timeout that a request may ask for.
	MaxTimeout = 10 * time.Minute
	// DefaultTimeout applies to a request that does not specify a timeout.
	DefaultTimeout = 10 * time.Second

	// MaxRequest bounds the body of a request, in bytes. Only a whole table may be larger, up
	// to ipvs.MaxDocument.
	MaxRequest = 1 << 20
)

// The headers of requests and responses, besides ETag and If-Match.
const (
	// HeaderNode names the node that answered.
	HeaderNode = "Ipvs-Ha-Node"
	// HeaderAge comes with a stale table. It has the seconds since the node heard from a leader, or "never".
	HeaderAge = "Ipvs-Ha-Age"
	// HeaderID has the id of a write.
	HeaderID = "Idempotency-Key"
	// HeaderAlone marks an answer that no leader has confirmed. It names the director that serves alone.
	HeaderAlone = "Ipvs-Ha-Alone"
	// HeaderOutdated marks an answer of a director that may lack acknowledged changes.
	HeaderOutdated = "Ipvs-Ha-Outdated"
)

// The query parameters for Write.Only and Write.AllowDeletes.
const (
	QueryOnly         = "only"
	QueryAllowDeletes = "allow_deletes"
)

// BinaryType is the content type of a backup.
const BinaryType = "application/octet-stream"

// ETag returns a revision in quotes, as the headers ETag and If-Match hold it.
func ETag(revision uint64) string { return fmt.Sprintf("%q", strconv.FormatUint(revision, 10)) }

// ParseETag reverses ETag.
func ParseETag(text string) (uint64, error) {
	revision, err := strconv.ParseUint(strings.Trim(text, `"`), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not a revision in quotes", text)
	}
	return revision, nil
}

// NewID returns a new id for a Write.
func NewID() string {
	var b [16]byte
	rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// Group is the group whose members may use the socket, if the host has such a group.
const Group = "ipvs-ha"

// ReadSocket returns the path of the read-only socket, which is next to the socket at path: read.sock for api.sock,
// and otherwise the same name with the suffix .read.
func ReadSocket(path string) string {
	if filepath.Base(path) == "api.sock" {
		return filepath.Join(filepath.Dir(path), "read.sock")
	}
	return path + ".read"
}
