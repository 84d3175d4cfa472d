package track

import (
	"cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// An object that is Required bars this director only after it has passed here, because a script that worked for another
// program may be unable to pass in the checker's sandbox. That pass is stored, or a restart would lift the bar. It belongs
// to the object's ID, so a command with other arguments must pass anew.

const liftBar = "to let this director serve anyway, remove required: true from that entry of track, and run there: ipvs-ha reload"

// asRequired returns f, one of the two faults of e, with what Required means for it.
func (e *entry) asRequired(f fault.Fault) fault.Fault {
	if !e.Required || e.Primary || !e.past.passed {
		return f
	}

	// A check that cannot run bars nobody, whatever its last result was. A first result is only moments away.
	if f.Code == fault.TrackedUnknown {
		f.Required = !e.checked
		return f
	}

	if f.Required = e.unknown.Message == "" && !f.HeldBack; f.Required {
		f.Remedy = cmp.Or(f.Remedy, "repair it") + "; " + liftBar
	}
	return f
}

// passKey is the key in startsFile that says whether o, which is Required, has passed.
func (o Object) passKey() string {
	if o.Invert {
		return "required inverted " + o.ID()
	}
	return "required " + o.ID()
}
