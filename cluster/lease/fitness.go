package lease

import (
	"cmp"
	"strings"
	"time"
)

// Limits of a Fitness.
const (
	MaxClass      = 127
	MaxPreference = 100
	maxReasons    = 16
	maxReason     = 256 // bytes
)

// WitnessClass is the class of nodes that must not become the active director: witnesses, and
// nodes that are about to stop.
const WitnessClass = MaxClass + 1

// A Fitness says how well a director could serve as the active one.
type Fitness struct {
	Class      int      `json:"class,omitempty"`      // 0: eligible; higher is worse, at most MaxClass
	Preference int      `json:"preference,omitempty"` // 0 to MaxPreference; within a class, higher comes first
	Reasons    []string `json:"reasons,omitempty"`    // human-readable reasons why Class is not 0

	// Settle is how much longer than usual the next improvement must last before the others hear
	// of it. It gives the active director time to notice the end of a fault that affected all directors.
	Settle time.Duration `json:"-"`
}

// Compare returns a negative number if a director with fitness f should be preferred to one with
// fitness o.
func (f Fitness) Compare(o Fitness) int {
	return cmp.Or(cmp.Compare(f.Class, o.Class), cmp.Compare(o.Preference, f.Preference))
}

// Bounded returns f clamped to its limits.
func (f Fitness) Bounded() Fitness {
	f.Class = min(max(f.Class, 0), WitnessClass)
	f.Preference = min(max(f.Preference, 0), MaxPreference)
	var reasons []string
	for _, r := range f.Reasons[:min(len(f.Reasons), maxReasons)] {
		reasons = append(reasons, bounded(r))
	}
	f.Reasons = reasons
	return f
}

// Why returns f's reasons as one sentence.
func (f Fitness) Why() string { return strings.Join(f.Reasons, "; ") }

// bounded returns a reason truncated to its limit.
func bounded(reason string) string {
	return strings.ToValidUTF8(reason[:min(len(reason), maxReason)], "")
}

// comesFirst is the order of succession.
func comesFirst(f Fitness, id string, other Fitness, otherID string) bool {
	return cmp.Or(f.Compare(other), cmp.Compare(id, otherID)) < 0
}

// steadyTime is how long an improvement in fitness must last before it is reported. An unstable
// link then moves leadership once rather than repeatedly.
const steadyTime = 3 * time.Second

// A damper decides which fitness a node reports to the others. It reports a lower fitness at once,
// and a higher fitness after steadyTime and Fitness.Settle. A node that has just started reports the
// lowest fitness, because it does not know all its faults yet.
type damper struct {
	seen bool
	now  Fitness       // the current fitness
	told Fitness       // the reported fitness
	last time.Duration // when now was last no better than told
}

// set sets the current fitness, and reports whether the class has changed.
func (d *damper) set(now time.Duration, f Fitness) (changed bool) {
	changed = d.seen && f.Class != d.now.Class
	if !d.seen {
		d.told, d.last = Fitness{Class: MaxClass}, now
	}
	if f.Class >= d.told.Class || now-d.last >= steadyTime+d.told.Settle {
		d.told, d.last = f, now
	}
	d.seen, d.now = true, f
	d.told.Preference = f.Preference
	return changed
}
