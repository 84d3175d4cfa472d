package health

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// ErrNoResult matches errors whose cause is on this host. A probe with such an error says nothing
// about the server and counts neither as a success nor as a failure.
var ErrNoResult = errors.New("no result")

// noResult is an error that matches ErrNoResult. Its text is that of the cause.
type noResult struct{ error }

// Is supports errors.Is.
func (noResult) Is(target error) bool { return target == ErrNoResult }

// Unwrap returns the cause.
func (e noResult) Unwrap() error { return e.error }

// isLocal reports whether the cause of err is on this host: a lack of descriptors, ports or
// buffers, or a setting. A missing route is not such a cause, because clients' packets lack it too.
func isLocal(err error) bool {
	if errors.Is(err, ErrNoResult) {
		return true
	}
	var errno syscall.Errno
	if !errors.As(err, &errno) {
		return false
	}
	switch errno {
	case syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL, syscall.EADDRINUSE, syscall.EAGAIN:
		return true
	}
	return false
}

// maxReason is the maximum length of a reason and of each text from a server, in bytes.
const maxReason = 100

// reasonOf describes the failure of a probe with that timeout to an operator.
func reasonOf(err error, timeout time.Duration) string {
	var (
		errno     syscall.Errno
		network   net.Error
		invalid   x509.CertificateInvalidError
		hostname  x509.HostnameError
		authority x509.UnknownAuthorityError
		record    tls.RecordHeaderError
	)
	switch {
	case errors.Is(err, ErrNoResult):
		return printable(err.Error())
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), errors.As(err, &network) && network.Timeout():
		return printable(command.WithOutput(timeoutReason(timeout), err))
	case errors.As(err, &errno):
		return errno.Error()
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		if invalid.Cert != nil && time.Now().Before(invalid.Cert.NotBefore) {
			return "certificate is not valid yet"
		}
		return "certificate has expired"
	case errors.As(err, &hostname):
		return printable("certificate is not valid for " + hostname.Host)
	case errors.As(err, &authority):
		return "certificate is signed by an unknown authority"
	case errors.As(err, &record):
		return "the server does not speak TLS"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "the server closed the connection"
	}
	return printable(err.Error())
}

func timeoutReason(timeout time.Duration) string { return fmt.Sprintf("timeout after %v", timeout) }

// printable returns text without control characters, truncated to maxReason bytes.
func printable(text string) string {
	text = strings.Map(func(r rune) rune {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text[:min(len(text), 4*maxReason)])
	if len(text) <= maxReason {
		return text
	}
	return shorten.Text(text, maxReason-len("..."), "...")
}

// quote returns the first line of a text from a server, quoted and truncated to about maxReason bytes.
func quote[T string | []byte](text T) string {
	line, _, _ := strings.Cut(string(text[:min(len(text), maxReason)]), "\n")
	return strconv.QuoteToASCII(strings.TrimSuffix(line, "\r"))
}
