//go:build linux

package cli

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestSupervisorPausesWithoutConfiguration(t *testing.T) {
	const untilStop = 300 * time.Millisecond
	start := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), untilStop)
	defer cancel()
	var errOut strings.Builder
	file := filepath.Join(t.TempDir(), "absent.yaml")
	code := run(ctx, unlinked, []string{"agent", "--supervise", "--config", file}, strings.NewReader(""), io.Discard, &errOut)
	if took := time.Since(start); took < untilStop || code != exitFailed || !strings.Contains(errOut.String(), file) {
		t.Errorf("exit %d after %v: %s", code, took, &errOut)
	}
}
