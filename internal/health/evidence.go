package health

import (
	"cmp"
	"time"
)

// Evidence describes the newest probes of a target, which may contradict its Result. It lets package judge compare
// servers that are probed at different times. A Result has new evidence when an outcome differs from the one before,
// when a silence begins or ends, after each failure that precedes a fall, and when a Request asks for it.
type Evidence struct {
	Failed       bool // the newest probe
	Began, Ended time.Time
	// FailingSince is the end of the first of the failures in a row. It is zero unless Failed.
	FailingSince time.Time
	// SilentSince is the start of the first of the probes in a row that got no answer at all; zero = the newest got one.
	SilentSince time.Time
	// Recovered is the end of the first success after a fall, or after several failures in a row; zero = there was none.
	Recovered time.Time
	// Awaited is the start of a probe that runs for a Request, while the target is failing; zero = none.
	Awaited time.Time
}

// after returns the evidence with one more outcome. wasDown says that the target was failing before it.
func (e Evidence) after(o Outcome, wasDown bool) Evidence {
	next := Evidence{Failed: !o.Passed, Began: o.Ended.Add(-o.Took), Ended: o.Ended, Recovered: e.Recovered}
	severalFailed := e.Ended.After(e.FailingSince)

	if o.heard == nothing || o.heard == unclear && !e.SilentSince.IsZero() {
		next.SilentSince = cmp.Or(e.SilentSince, next.Began)
	}

	switch {
	case next.Failed && e.Failed:
		next.FailingSince = e.FailingSince
	case next.Failed:
		next.FailingSince = o.Ended
	case e.Failed && (wasDown || severalFailed):
		next.Recovered = o.Ended
	}
	return next
}
