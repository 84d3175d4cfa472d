package director

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestFaultsForHooks(t *testing.T) {
	for _, tt := range []struct {
		code   fault.Code
		lasted time.Duration
		want   bool
	}{
		{fault.TrackedProcess, time.Hour, true},
		{fault.TrackedInterface, time.Hour, true},
		{fault.NotPrimary, time.Hour, false},
		{fault.TrackedUnknown, 0, false},
		{fault.TrackedUnknown, time.Hour, true},
	} {
		h := eligibility{now: time.Now()}
		h.set.Drained = true
		h.tracked = []fault.Fault{{Code: tt.code, Message: "why", Since: h.now.Add(-tt.lasted)}}
		if lacks, _ := h.standing(); (lacks != "") != tt.want {
			t.Errorf("%s for %v: lacks %q", tt.code, tt.lasted, lacks)
		}
	}
}
