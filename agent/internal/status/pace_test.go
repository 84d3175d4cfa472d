package status

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/timing"
)

func TestPace(t *testing.T) {
	var p Pace
	now := boottime.Now() + time.Hour // the test's clock may have started a minute ago
	p.note(now, 40*time.Millisecond, 0)
	p.Granted(time.Second) // follows an election
	if got := p.last(); got.Grants != 0 || got.Timers != 40*time.Millisecond {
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
	p.minutes = [paceMinutes]struct {
		minute         int64
		timers, grants time.Duration
	}{}
	p.note(boottime.Now()-(paceMinutes+1)*time.Minute, time.Second, 0)
	if got := p.last(); got.Timers != 0 {
		t.Errorf("an old value counts: %+v", got)
	}
}
