// Package voice lets the rules of a pair say how freely an owner announces its VIPs.
package voice

// A Voice applies to the VIPs of one slot. Whoever lifts a restraint also prompts new announcements.
type Voice uint8

const (
	// Usual follows the schedule, and answers the first of another host's announcements.
	Usual Voice = iota
	// Firm also answers the next few, because the other host is probably about to yield.
	Firm
	// Sparing sends only the first announcement of each series, and answers none.
	Sparing
	// Silent announces nothing.
	Silent
)

// Answers returns how many announcements of another host interrupt a series, until that host has been quiet for a
// while. More would let two firm owners flood the link.
func (v Voice) Answers() int {
	if v == Firm {
		return 4
	}
	return 0
}

// Restrained reports whether v leaves out announcements.
func (v Voice) Restrained() bool { return v >= Sparing }

// Allows reports whether to send the announcement that follows that many in its series.
func (v Voice) Allows(earlier int) bool { return !v.Restrained() || v == Sparing && earlier == 0 }
