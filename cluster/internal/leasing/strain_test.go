package leasing

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// A member that is down delays the end of each round of hellos, so another one can answer and be lost within a round.
func TestOnlyALaterAnswerProvesAStall(t *testing.T) {
	r := newRenewal("lan")
	r.Met(time.Second, 0, "b", 1)
	r.suspect("b", "silent", 4*time.Second, 5*time.Second)
	if r.Met(6*time.Second, 2*time.Second, "b", 1); r.Strained(6 * time.Second) {
		t.Errorf("after an answer from before the silence: %+v", r.strains)
	}
	if r.Met(8*time.Second, 2*time.Second, "b", 1); r.worst(8*time.Second).Until != 5*time.Second+LastingStrain {
		t.Errorf("after a later answer: %+v", r.strains)
	}
}

func newRenewal(profile string) *Renewal {
	p, _ := timing.ByName(profile)
	return &Renewal{Timing: p, HasPermit: func() bool { return false }}
}

func TestGrade(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		profile             string
		stretch, late, want time.Duration // stretch 0: the profile's
	}{
		{"lan", 0, 50 * ms, 600 * ms},
		{"lan", 0, 150 * ms, 600 * ms},
		{"lan", 0, 300 * ms, 1200 * ms},
		{"lan", 0, time.Hour, 2500 * ms},
		{"lan", 500 * ms, 50 * ms, 500 * ms},
		{"lan", 10_000 * ms, 1500 * ms, 6000 * ms},
		{"wan", 0, 700 * ms, 4000 * ms},
		{"wan", 0, 2000 * ms, 6000 * ms},
		{"fast", 0, time.Hour, 100 * ms},
		{"fast", 1000 * ms, 30 * ms, 200 * ms},
		{"rack", 0, time.Hour, 30 * ms},
		{"rack", 1000 * ms, 30 * ms, 120 * ms},
	} {
		r := newRenewal(c.profile)
		r.Timing = r.Timing.With(timing.Profile{Stretch: c.stretch})
		r.noteSilence(SlowVoters, time.Hour, c.late)
		if r.ChooseLength(time.Hour, r.Timing.Lease, timing.MaxLease); r.Length != c.want {
			t.Errorf("%+v: got %v", c, r.Length)
		}
	}
}

func TestSlightTroubleProlongsNoLongLease(t *testing.T) {
	r := newRenewal("lan")
	r.noteStall(time.Second, time.Second)
	for now := time.Second; now < time.Minute; now += 100 * time.Millisecond {
		r.noteSilence(SlowVoters, now, 0)
		r.ChooseLength(now, r.Timing.Lease, timing.MaxLease)

		switch s := r.Strain(now); {
		case now < time.Second+LastingStrain && (r.Length != r.Timing.Stretch || s.Cause != SlowLeader),
			now > time.Second+LastingStrain+r.Timing.Stretch && (r.Length != 2*r.Timing.Lease || s.Cause != SlowVoters),
			len(r.strains) > 2:
			t.Fatalf("at %v, it asks for %v because of %+v; it remembers %+v", now, r.Length, s, r.strains)
		}
	}
}
