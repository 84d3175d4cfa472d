package status

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

func TestPace(t *testing.T) {
	var p Pace
	now := boottime.Now()
	p.note(now, 40*time.Millisecond, 0)
	p.Granted(time.Second) // follows an election
	if got := p.last(now); got.Grants != 0 || got.Timers != 40*time.Millisecond {
		t.Errorf("%+v", got)
	}
	p.Wrote(time.Millisecond)
	for name, fits := range map[string]bool{"rack": false, "lan": true} {
		profile, _ := timing.ByName(name)
		var status api.NodeStatus
		p.report(&status, profile)
		if status.Pace.Timers != 40_000 || status.Pace.Write != 1000 || (len(status.Faults) == 0) != fits {
			t.Errorf("%s: %+v, faults %v", name, status.Pace, status.Faults)
		}
	}
	if got := p.last(now + (paceMinutes+1)*time.Minute); got.Timers != 0 {
		t.Errorf("an old value counts: %+v", got)
	}
}
