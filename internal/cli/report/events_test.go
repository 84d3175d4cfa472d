package report

import (
	"io"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestEventsOfASilentNode(t *testing.T) {
	var notes strings.Builder
	events := api.Events{Events: []api.Event{{Node: "d2"}}, Silent: []api.SilentNode{{Node: "d2", Reason: "no answer"}}}
	if err := printEvents(io.Discard, &notes, events, false); err != nil || notes.String() != "the newest events of d2 may be missing: no answer\n" {
		t.Errorf("%q, %v", notes.String(), err)
	}
}
