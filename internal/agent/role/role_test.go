package role

import (
	"testing"
	"time"
)

// TestRoleSince checks that a role begins anew only when its activity or the term changes.
func TestRoleSince(t *testing.T) {
	r := Role{Synced: true}.In(false, 3, 10)
	for _, c := range []struct {
		name   string
		active bool
		term   uint64
		since  time.Duration
	}{
		{"the same", false, 3, 10},
		{"active", true, 3, 20},
		{"a later term", false, 4, 20},
	} {
		want := Role{Synced: true, Active: c.active, Term: c.term, Since: c.since}
		if got := r.In(c.active, c.term, 20); got != want {
			t.Errorf("%s: %+v, want %+v", c.name, got, want)
		}
	}
}
