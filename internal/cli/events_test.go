package cli

import (
	"strings"
	"testing"
)

func TestEventsLeaveTermsAndStepsToWide(t *testing.T) {
	c := newCLI(t)
	for format, want := range map[string]string{
		"table": "active    d1 gave leadership to this node\n",
		"wide":  "active    term 7; d1 gave leadership to this node; lease ended -> elected 3 ms -> VIPs up 4 ms (total 7 ms)\n",
	} {
		if out, _, _ := c.run("", "events", "-o", format); !strings.HasSuffix(out, want) {
			t.Errorf("-o %s:\n%swant at the end: %s", format, out, want)
		}
	}
}
