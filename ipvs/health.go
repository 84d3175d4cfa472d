package ipvs

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Health says how the results of health checks change a service. It is comparable. The zero
// value is the default.
type Health struct {
	Quorum     int32    `json:"quorum,omitzero"`     // sum of the weights of healthy destinations at which the service is up; 0 = 1
	Hysteresis int32    `json:"hysteresis,omitzero"` // the service goes down below Quorum-Hysteresis and comes up at Quorum+Hysteresis
	FailOpen   FailOpen `json:"fail_open,omitzero"`
	SlowStart  Seconds  `json:"slow_start,omitzero"` // how long a destination that comes back gets less than its weight; at most 1 h
	WhenDown   WhenDown `json:"when_down,omitzero"`
	// RemoveAfter is how long a failing destination may stay in the kernel with weight 0, at most 24 h. With 0, only one
	// that answers nothing for DeadAfter is removed, and none with WhenDownDrain.
	RemoveAfter Seconds `json:"remove_after,omitzero"`
}

// FailOpen is the percentage of a service's weight, 0 to 100, up to which the checks count as
// wrong: when no more than that is healthy, and no backup is, all destinations get their weight.
type FailOpen int8

// FailOpenNever means that destinations that fail their checks never get connections.
const FailOpenNever FailOpen = -1

// String returns a text like "30%", or "never".
func (o FailOpen) String() string {
	if o == FailOpenNever {
		return "never"
	}
	return fmt.Sprintf("%d%%", int8(o))
}

// MarshalText implements encoding.TextMarshaler.
func (o FailOpen) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *FailOpen) UnmarshalText(b []byte) error {
	if string(b) == "never" {
		*o = FailOpenNever
		return nil
	}
	number, isPercent := strings.CutSuffix(string(b), "%")
	n, err := strconv.ParseUint(number, 10, 7)
	if !isPercent || err != nil || n > 100 {
		return fmt.Errorf("%q is neither never nor a percentage from 0%% to 100%%", b)
	}
	*o = FailOpen(n)
	return nil
}

// WhenDown says how the kernel stops using a destination that fails its checks.
type WhenDown string

// The values of WhenDown. Auto removes destinations of UDP and fwmark services and of the scheduler dh, whose
// clients would otherwise stay with them, and drains the others, which keeps connections alive if
// the check was wrong. With ClientsStay, it also removes those of persistent services.
const (
	WhenDownAuto   WhenDown = ""
	WhenDownDrain  WhenDown = "drain"  // weight 0
	WhenDownRemove WhenDown = "remove" // not in the kernel
)

// MarshalText implements encoding.TextMarshaler.
func (w WhenDown) MarshalText() ([]byte, error) {
	if w == WhenDownAuto {
		return []byte("auto"), nil
	}
	return []byte(w), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (w *WhenDown) UnmarshalText(b []byte) error {
	switch way := WhenDown(b); way {
	case "auto":
		*w = WhenDownAuto
	case WhenDownDrain, WhenDownRemove:
		*w = way
	default:
		return fmt.Errorf("%q is not auto, drain or remove", b)
	}
	return nil
}

// slowStartScale multiplies the weights of services with slow start: the usual weight of 1 leaves
// no room between nothing and all.
const slowStartScale = 10

// slowStartSchedulers use weights and prefer idle destinations.
var slowStartSchedulers = []string{"sed", "wlc", "wrr"}

// validateIn reports all invalid fields of h as the settings of s.
func (h Health) validateIn(s *Service) error {
	var f fields
	if h.Quorum < 0 {
		f.addf("quorum", "%d is not from 1 to %d", h.Quorum, math.MaxInt32)
	}
	if h.Hysteresis < 0 || h.Hysteresis > 0 && h.Hysteresis >= max(h.Quorum, 1) {
		f.addf("hysteresis", "%d is not from 0 to below the quorum (%d)", h.Hysteresis, max(h.Quorum, 1))
	}
	if h.SlowStart != 0 && !slices.Contains(slowStartSchedulers, s.Scheduler) {
		f.addf("slow_start", "works with the schedulers %s, not %s", strings.Join(slowStartSchedulers, ", "), s.Scheduler)
	}
	f.add("slow_start", h.SlowStart.check(3600))
	f.add("remove_after", h.RemoveAfter.check(24*3600))
	return f.err()
}

// UsesRemoveAfter reports whether a service of t has a Health.RemoveAfter.
func (t Table) UsesRemoveAfter() bool { return t.counts.removing > 0 }

// Strict reports whether the service must use no server rather than a wrong one, such as the replica of a database.
func (h Health) Strict() bool { return h.FailOpen == FailOpenNever && h.WhenDown == WhenDownRemove }

// IsUp reports whether a service is up when the weights of its healthy destinations add up to
// healthy. was is the previous result.
func (h Health) IsUp(was bool, healthy int64) bool {
	quorum := int64(max(h.Quorum, 1))
	if was {
		return healthy >= quorum-int64(h.Hysteresis)
	}
	return healthy >= quorum+int64(h.Hysteresis)
}
