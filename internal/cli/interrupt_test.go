package cli

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// stalledInput interrupts its reader, and then blocks it until the test ends.
type stalledInput struct {
	interrupt func()
	end       <-chan struct{}
}

func (s stalledInput) Read([]byte) (int, error) {
	s.interrupt()
	select {
	case <-s.end:
	case <-time.After(30 * time.Second):
	}
	return 0, io.ErrUnexpectedEOF
}

func TestASignalEndsEveryReader(t *testing.T) {
	for _, line := range []string{
		"validate -f -", "apply -f -", "plan -f -", "check tcp 192.0.2.1:80 -f -", "import keepalived -", "import ipvsadm -",
		"ipvsadm -R", "restore -", "login -", "setup --secret-file - --config " + filepath.Join(t.TempDir(), "config.yaml"),
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		var said strings.Builder
		status := run(ctx, unlinked, strings.Fields(line), stalledInput{interrupt, t.Context().Done()}, io.Discard, &said)
		if status == exitOK || !strings.Contains(said.String(), session.ErrInterrupted.Error()) {
			t.Errorf("%s: status %d: %s", line, status, &said)
		}
	}
}
