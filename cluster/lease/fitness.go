package lease

import (
	"cmp"
	"math/bits"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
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

// MinorClasses are the bits of a class that cost no client: the director is still copying, is drained, or fails an optional check.
const MinorClasses = 3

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
	// Patient means that the director is active or the proven heir, has connections that a move could break, and has no
	// fault that costs clients. A move from it can wait until the next owner is ready.
	Patient bool `json:"-"`
	// Dead means that a program which the clients need does not work, even if that does not count yet. An owner then
	// pleads with the others to report their repairs at once.
	Dead bool `json:"-"`
	// Unstarted means that the director is active, and that a program which follows the VIPs has not come up. Failed then
	// ranks lower than that of a director on which the program has run.
	Unstarted bool `json:"-"`
	// Passing has the Class and Weights without the checks that pass again but are held back; nil: there are none. It must
	// not be modified.
	Passing *Fitness `json:"-"`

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

// ServesBetter is like Fitter for what is Expected of both, but does not count MinorClasses.
func (f Fitness) ServesBetter(o Fitness) bool {
	return f.Expected().major().Fitter(o.Expected().major())
}

func (f Fitness) major() Fitness {
	f.Class &^= MinorClasses
	clear(f.Weights[:bits.Len(MinorClasses)])
	return f
}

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

// Undamped returns f without the checks that are held back.
func (f Fitness) Undamped() Fitness {
	if f.Passing == nil || f.Class == WitnessClass {
		return f
	}
	f.Class = f.Passing.Class
	if f.Weights != (Weights{}) { // a sender without weights is compared by its class
		f.Weights = f.Passing.Weights
	}
	return f
}

// Pardoned returns the fitness by which a director judges itself, given what it has told the others. One that has offered
// itself to an owner whose program is dead must not hand back because its own checks are held back.
func (f Fitness) Pardoned(told Fitness) Fitness {
	if told.Fitter(f) {
		return f.Undamped()
	}
	return f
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
	return shorten.ValidText(reason, maxReason)
}

// comesFirst is the order of succession.
func comesFirst(f Fitness, id string, other Fitness, otherID string) bool {
	return cmp.Or(f.Compare(other), cmp.Compare(id, otherID)) < 0
}
