package cli

import (
	"os"
	"strings"
	"testing"
)

func TestEdit(t *testing.T) {
	c := newCLI(t)
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("VISUAL", "")
	c.must(namedTable, "apply", "-f", "-")
	yes := []func() string{say("y\n")}

	t.Setenv("EDITOR", "sed -i s/wlc/wrr/")
	screen, code := c.onTerminal(yes, "edit", "web")
	if code != exitOK || !strings.Contains(screen, "\n-    scheduler: wlc\n+    scheduler: wrr\n") || !strings.Contains(screen, "\nrevision 2: 0 services added, 1 changed, 0 deleted\n") {
		t.Errorf("edit of a service: exit %d\n%s", code, screen)
	}
	screen, code = c.onTerminal(yes, "edit")
	if code != exitOK || !strings.Contains(screen, "\nrevision 3: 0 services added, 2 changed, 0 deleted\n") {
		t.Errorf("edit of the table: exit %d\n%s", code, screen)
	}
	if screen, code = c.onTerminal(nil, "edit"); code != exitFailed || screen != "ipvs-ha: nothing was changed\n" {
		t.Errorf("no edit: exit %d\n%s", code, screen)
	}
	t.Setenv("EDITOR", "sed -i s/wrr/fast/")
	screen, code = c.onTerminal(nil, "edit")
	_, rest, _ := strings.Cut(screen, "your text is in ")
	file, _, _ := strings.Cut(rest, "\n")
	if text, err := os.ReadFile(file); err != nil || code != exitFailed || !strings.Contains(string(text), "scheduler: fast") || !strings.Contains(screen, `unknown scheduler "fast"`) {
		t.Errorf("a mistake: exit %d, %v\n%s", code, err, screen)
	}
	if left, err := os.ReadDir(os.Getenv("TMPDIR")); err != nil || len(left) != 1 {
		t.Errorf("%d temporary files are left, want 1", len(left))
	}
	t.Setenv("EDITOR", "false")
	if screen, code = c.onTerminal(nil, "edit"); code != exitFailed || !strings.Contains(screen, "editor false: exit status 1") {
		t.Errorf("a failed editor: exit %d\n%s", code, screen)
	}
}
