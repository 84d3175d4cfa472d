package report

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// TestCheckWaitsForALastingFault gives the code of the fault at each look. "" is no fault.
func TestCheckWaitsForALastingFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, looks := range [][]string{{""}, {"a", ""}, {"a", "a"}, {"a", "b", ""}, {"a", "b", "b"}, {"a", "b", "c"}} {
			asked := 0
			ask := func(context.Context) (s api.Status, _ error) {
				if code := looks[min(asked, len(looks)-1)]; code != "" {
					s.Faults = []api.Fault{{Code: code, Severity: api.Attention}}
				}
				asked++
				return s, nil
			}
			s, err := lastingStatus(t.Context(), ask, api.Status.NeedsAttention)
			if err != nil || asked != len(looks) || (len(s.Faults) == 0) != (looks[len(looks)-1] == "") {
				t.Errorf("%q: %v after %d looks, %v", looks, s.Faults, asked, err)
			}
		}
	})
}
