package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

func TestProgressIsErasedBeforeAnyOutput(t *testing.T) {
	t.Setenv("TERM", "xterm")
	defer func(former time.Duration) { session.ProgressDelay = former }(session.ProgressDelay)
	session.ProgressDelay = 0
	c := newCLI(t)
	c.must("services: [{service: 'tcp://10.9.0.100:80'}]", "apply", "-f", "-")
	file := filepath.Join(t.TempDir(), "table.yaml")
	if err := os.WriteFile(file, []byte("services: [{service: 'tcp://10.9.0.100:80'}, {service: 'tcp://10.9.0.100:81'}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	shown, code := c.onTerminal([]func() string{func() string { return "y\n" }}, "apply", "-f", file)
	for _, stage := range []string{"reading the table", "fetching the cluster's table", session.Comparing, "sending 2 services"} {
		if code != exitOK || !strings.Contains(shown, "s] "+stage) {
			t.Errorf("status %d, and no stage %q in %q", code, stage, shown)
		}
	}
	erased := regexp.MustCompile(`(\r\x1b\[K\[\d+s\] [^\r\n]*)+\r\x1b\[K`)
	if left := erased.ReplaceAllString(shown, ""); strings.Contains(left, "s] ") || !strings.Contains(left, "Apply? [y/N] y\nrevision") {
		t.Errorf("the terminal is left with %q", left)
	}
	if _, errOut, _ := c.run("", "apply", "-f", file); strings.Contains(errOut, "\r") {
		t.Errorf("a script gets %q", errOut)
	}
	for _, command := range []string{"apply", "plan"} {
		if shown, _ := c.onTerminal(nil, command, "-f", file, "-o", "json"); strings.Contains(shown, "\r") {
			t.Errorf("%s -o json shows %q", command, shown)
		}
	}
	t.Setenv("TERM", "dumb")
	if shown, _ := c.onTerminal(nil, "apply", "-f", file); strings.Contains(shown, "\r") {
		t.Errorf("a dumb terminal gets %q", shown)
	}
	t.Setenv("TERM", "xterm")
	session.ProgressDelay = time.Hour
	if shown, _ := c.onTerminal(nil, "apply", "-f", file); strings.Contains(shown, "\r") {
		t.Errorf("a quick command shows %q", shown)
	}
}
