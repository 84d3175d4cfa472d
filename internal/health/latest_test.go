package health

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestLatest(t *testing.T) {
	c := &commands{}
	simulate(t, c, func(p *Prober) {
		check := execCheck("disk")
		// The result never changes, so only the probes can tell of a failure.
		check.Fall = 100
		list := targets(check, 2)
		for _, step := range []struct {
			name string
			err  error
			pace int
			want Outcome
		}{
			{"a success", nil, 1, Outcome{Passed: true, Took: 30 * time.Millisecond}},
			{"a failure", errors.New("disk full"), 1, Outcome{Reason: "disk full", Took: 70 * time.Millisecond}},
			{"no result", ErrNoResult, 1, Outcome{}},
			{"another success", nil, 1, Outcome{Passed: true, Took: time.Millisecond}},
			{"the check rests", nil, 10, Outcome{}},
		} {
			c.set(100, step.err, step.want.Took)
			p.Set(Work{Checks: ipvs.Checks{check}, Targets: list[:1], Pace: step.pace})
			time.Sleep(3 * time.Second)
			all, err := p.Latest(context.Background(), list)
			got, found := all[list[0]]
			if age := time.Since(got.Ended); found && age > time.Second {
				t.Errorf("%s: the outcome is %v old", step.name, age)
			}
			got.Ended = time.Time{}
			if err != nil || got != step.want || len(all) > 1 {
				t.Errorf("%s: %+v, %v, want only %+v", step.name, all, err, step.want)
			}
		}
	})
}
