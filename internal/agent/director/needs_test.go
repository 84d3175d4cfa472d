package director

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestUnmetNeeds(t *testing.T) {
	_, layout := mixedTable(t)
	off := []fault.Fault{{Code: fault.NoForwarding, Subject: fault.Subject{Service: serviceAt(ordinaryVIP)}}}
	full := []fault.Fault{{Code: fault.ConntrackRefuses}}
	for name, tt := range map[string]struct {
		unmet, noted     []fault.Fault
		active, eligible bool
		severity         api.Severity
	}{
		"a standby":            {off, nil, false, false, api.Attention},
		"an owner":             {off, nil, true, false, api.Attention},
		"a note":               {nil, off, false, true, api.Note},
		"a standby under load": {full, nil, false, false, api.Attention},
		"an owner under load":  {full, nil, true, true, api.Attention},
	} {
		h := having()
		h.layout, h.active = layout, tt.active
		h.unmet, h.noted = tt.unmet, tt.noted

		if f := h.fitness(); eligible(f) != tt.eligible {
			t.Errorf("%s: %+v", name, f)
		}
		if list := (condition{eligibility: h}).faults(); len(list) != 1 || list[0].Severity != tt.severity || list[0].Blocks {
			t.Errorf("%s: status has %+v", name, list)
		}
		if o := h.groupObstacles(); len(o) > 0 {
			t.Errorf("%s: anycast addresses are withdrawn: %v", name, o)
		}
	}
}

func TestMinorClasses(t *testing.T) {
	if minor := fault.ClassNotSynced | fault.ClassDrained; minor != lease.MinorClasses {
		t.Errorf("the cluster takes %b for minor, want %b", lease.MinorClasses, minor)
	}
}
