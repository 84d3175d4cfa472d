package firewall

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestOneLookDecidesNoFault(t *testing.T) {
	found := faults{Opening: {Code: fault.Firewall}}
	for name, tt := range map[string]struct {
		before, now faults
		want        bool
	}{
		"no fault":       {faults{}, faults{}, false},
		"found once":     {faults{}, found, true},
		"found twice":    {found, found, false},
		"it has gone":    {found, faults{}, false},
		"another is new": {found, faults{Replies: {Code: fault.Firewall}}, true},
	} {
		if got := tt.now.unconfirmed(tt.before); got != tt.want {
			t.Errorf("%s: unconfirmed: %t", name, got)
		}
	}
}
