package cli

import (
	"strings"
	"testing"
)

func TestDoubtfulValuesWarn(t *testing.T) {
	c := newCLI(t)
	all := c.must("", "events")
	for _, since := range []string{"24-Dec-2026", "12-24", "Dec-24", "26-12-24", "Fri 2026-12-24", "2026-12-24-03", "d1-1766511353", ""} {
		if out, errOut, code := c.run("", "events", "--since", since); code != exitOK || out != all || !strings.Contains(errOut, "warning: --since") {
			t.Errorf("%q: status %d, output %q and %q", since, code, out, errOut)
		}
	}
	for _, args := range [][]string{{"events"}, {"events", "--since", "d1-1766511353000000"}, {"events", "--since", "-1h"}} {
		if _, errOut, code := c.run("", args...); code != exitOK || strings.Contains(errOut, "warning") {
			t.Errorf("%q: status %d, %q", args, code, errOut)
		}
	}
	if _, errOut, code := c.run("", "token", "create", "a", "--role", "read", "--expires", "6M"); code != exitOK || !strings.Contains(errOut, `"6M" means 6m`) {
		t.Errorf("--expires 6M: status %d, %q", code, errOut)
	}
}
