package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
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

func TestEventsOfASilentNode(t *testing.T) {
	var notes strings.Builder
	events := api.Events{Events: []api.Event{{Node: "d2"}}, Silent: []api.SilentNode{{Node: "d2", Reason: "no answer"}}}
	if err := printEvents(io.Discard, &notes, events, false); err != nil || notes.String() != "the newest events of d2 may be missing: no answer\n" {
		t.Errorf("%q, %v", notes.String(), err)
	}
}
