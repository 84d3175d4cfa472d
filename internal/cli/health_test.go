package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestHealth(t *testing.T) {
	c := newCLI(t)
	run := func(args ...string) (string, int) {
		out, errOut, code := c.run("", args...)
		return out + errOut, code
	}
	out, code := run("health")
	want := `servers as d1 sees them: 1 up, 1 down

SERVICE              SERVER        STATE  SINCE  WEIGHT  SERVING  REASON
tcp://10.9.0.100:80  10.9.0.21:80  down   -      5       0        tcp: connection refused; it fails often, so it has to pass for longer
`
	if code != 0 || out != want {
		t.Errorf("exit %d\n%swant\n%s", code, out, want)
	}
	if out, code := run("health", "tcp://10.9.0.100:80"); code != 0 || !strings.Contains(out, "10.9.0.22:80  up") || strings.Contains(out, "timeout") {
		t.Errorf("exit %d: %s", code, out)
	}
	if out, code := run("health", "-o", "name"); code != 0 || out != "10.9.0.21:80\n" {
		t.Errorf("exit %d: %s", code, out)
	}
}

func TestCheck(t *testing.T) {
	c := newCLI(t)
	run := func(args ...string) (string, int) {
		out, errOut, code := c.run("", args...)
		return out + errOut, code
	}
	want := "     0.4 ms  connected from 10.9.0.11:40312\n     1.2 ms  d1: 10.9.0.21:80 passes\n"
	if out, code := run("check", "tcp", "10.9.0.21:80"); code != 0 || out != want {
		t.Errorf("exit %d\n%swant\n%s", code, out, want)
	}
	file := filepath.Join(t.TempDir(), "table.yaml")
	if err := os.WriteFile(file, []byte("checks: {web: {http: {path: /ready}}}\nservices: []\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, code := run("check", "web", "10.9.0.21:80", "-f", file); code != exitFailed || !strings.Contains(out, "fails: status 404, want 200-299") {
		t.Errorf("exit %d: %s", code, out)
	}
	if out, code := run("check", "other", "10.9.0.21:80", "-f", file); code != exitFailed || !strings.Contains(out, `defines no check "other"`) {
		t.Errorf("exit %d: %s", code, out)
	}
}
