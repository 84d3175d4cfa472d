package lease

import (
	"cmp"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
)

// Limits of a Fitness.
const (
	MaxClass      = 127
	MaxPreference = 100
	maxReasons    = 16
	maxReason     = 256 // bytes
)

// WitnessClass is the class of nodes that must not become the active director: witnesses, barred
// directors, and nodes that are about to stop.
const WitnessClass = MaxClass + 1

// Weights says for each bit of a class, the lowest first, how much is wrong: the more faults, the higher.
type Weights [7]uint16

// A Fitness says how well a director could serve as the active one.
type Fitness struct {
	Class      int      `json:"class,omitempty"`      // 0: eligible; higher is worse, at most MaxClass
	Preference int      `json:"preference,omitempty"` // 0 to MaxPreference; within a class, higher comes first
	Reasons    []string `json:"reasons,omitempty"`    // human-readable reasons why Class is not 0

	// Weights refines Class, so that a fault that two directors share hides no other fault of the same
	// bit. The zero value means that only Class is known.
	Weights Weights `json:"weights,omitzero"`
	// Barred means that this director must not serve, even if no other can. It may lead, but its Owner
	// gets no lease. The other nodes see it in WitnessClass.
	Barred bool `json:"barred,omitempty"`

	// Failed describes the director's last tenure; nil: nothing speaks against it. It must not be modified.
	Failed *Failure `json:"failed,omitempty"`
	// Fresh means that the director is active, and has a fault that began well after it took over.
	Fresh bool `json:"-"`
	// Content means that the director serves well, although others may rank higher. No move from it is worth a risk.
	Content bool `json:"-"`

	// Settle is how much longer than usual the next improvement must last before the others hear
	// of it. It gives the active director time to notice the end of a fault that affected all directors.
	Settle time.Duration `json:"-"`
}

// Compare returns a negative number if a director with fitness f should be preferred to one with
// fitness o.
func (f Fitness) Compare(o Fitness) int {
	return cmp.Or(f.compareFaults(o), cmp.Compare(o.Preference, f.Preference))
}

// Fitter reports whether a leader with fitness o should hand over to a director with fitness f.
// Preference does not count.
func (f Fitness) Fitter(o Fitness) bool { return f.compareFaults(o) < 0 }

// compareFaults compares the most serious faults first.
func (f Fitness) compareFaults(o Fitness) int {
	if f.Weights != (Weights{}) && o.Weights != (Weights{}) {
		for bit := len(f.Weights) - 1; bit >= 0; bit-- {
			if c := cmp.Compare(f.Weights[bit], o.Weights[bit]); c != 0 {
				return c
			}
		}
	}
	return cmp.Compare(f.Class, o.Class)
}

// Bounded returns f clamped to its limits.
func (f Fitness) Bounded() Fitness {
	f.Class = min(max(f.Class, 0), WitnessClass)
	if f.Barred || f.Class == WitnessClass {
		f.Class, f.Weights = WitnessClass, Weights{}
	}
	f.Preference = min(max(f.Preference, 0), MaxPreference)
	var reasons []string
	for _, r := range f.Reasons[:min(len(f.Reasons), maxReasons)] {
		reasons = append(reasons, bounded(r))
	}
	f.Reasons = reasons
	if f.Failed != nil {
		failed := *f.Failed
		failed.Failed = nil
		failed.Fitness = failed.Bounded()
		f.Failed = &failed
	}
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

// A damper has a node's fitness, and the one that it reports to the others.
type damper struct {
	seen      bool
	now, told Fitness
	rule      leasing.Damper[Fitness]
}

// set sets the current fitness, and reports whether its rank has changed.
func (d *damper) set(now time.Duration, f Fitness) (changed bool) {
	changed = d.seen && f.compareFaults(d.now) != 0
	if !d.seen {
		d.rule = leasing.NewDamper(now, Fitness{Class: MaxClass})
	}
	d.seen, d.now, d.told = true, f, d.rule.Set(now, leasing.Rating[Fitness]{Fitness: f, Barred: f.Barred, Settle: f.Settle})
	d.told.Preference = f.Preference
	return changed
}
