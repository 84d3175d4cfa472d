package report

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

const sinceForms = `a time such as 03:00 or "03:00 UTC", an age such as 2h or "1 hour ago", a date such as yesterday, 2026-12-24 or "2026-12-24 03:00", or an event id`

// dateForm matches a date with an optional time, whether or not they exist. A month or another order is no id either.
var dateForm = lazy.MustCompile(`^(\d{4}-\d\d?(-\d\d?)?|\d\d?-\d\d?-\d{4})([T ]\d\d?:.*)?$`)

// readSince is parseSince for the flag of cmd. It warns of a value that is probably a mistake.
func readSince(cmd *cobra.Command, text string) (time.Time, api.Position, error) {
	now := time.Now()
	at, ids, err := parseSince(text, now)
	if doubt := doubtOfSince(text, ids, now); doubt != "" && cmd.Flags().Changed("since") {
		fmt.Fprintf(cmd.ErrOrStderr(), "ipvs-ha: warning: --since %q %s; want %s\n", text, doubt, sinceForms)
	}
	return at, ids, err
}

// parseSince reads the flag --since. It returns either a time, in the zone in which it was meant, or the ids of events.
func parseSince(text string, now time.Time) (time.Time, api.Position, error) {
	at, ok := typed.Time(text, now)
	if ok && !at.After(now) {
		return at, nil, nil
	}
	if ids, err := api.ParsePosition(text); err == nil && !dateForm().MatchString(text) && !strings.Contains(text, ":") {
		return time.Time{}, ids, nil
	}
	if ok {
		return at, nil, session.Usagef("--since %q is in the future: it is %s now", text, now.In(at.Location()).Format(session.ZonedTime))
	}
	return at, nil, session.Usagef("--since %q: want %s", text, sinceForms)
}

// doubtOfSince says why text, which has these ids, may not be what was meant. Any text that ends with a dash and a number
// is an id, but the number of a real one is its time in microseconds.
func doubtOfSince(text string, ids api.Position, now time.Time) string {
	if text == "" {
		return "is empty, and leaves nothing out"
	}
	switch at := time.UnixMicro(ids.Of("")); {
	case len(ids) == 0:
	case at.Year() < 2000:
		return "counts as an event id, but its number is so small that it leaves nothing out"
	case at.After(now.AddDate(0, 0, 1)):
		return "counts as an event id, but its number is in the future"
	}
	return ""
}
