package peer

import (
	"crypto/tls"
	"log/slog"
	"net"
	"strings"
	"testing"
)

func TestHangUpIsNoRefusal(t *testing.T) {
	for _, secret := range []*tls.Config{nil, {}} {
		for sent, warns := range map[string]bool{"": false, "GET / HTTP/1.0\r\n\r\n": true} {
			var log strings.Builder
			p := &Port{TLS: secret, Logger: slog.New(slog.NewTextHandler(&log, nil))}
			conn, caller := net.Pipe()
			caller.Close()
			p.handle(t.Context(), sentAndGone{strings.NewReader(sent), conn})
			if (log.Len() > 0) != warns {
				t.Errorf("secret %t, after %q: logged %q", secret != nil, sent, log.String())
			}
		}
	}
}

// sentAndGone is a connection whose caller has sent something, and closed it.
type sentAndGone struct {
	sent *strings.Reader
	net.Conn
}

func (c sentAndGone) Read(p []byte) (int, error) { return c.sent.Read(p) }
