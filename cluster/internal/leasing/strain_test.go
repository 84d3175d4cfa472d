package leasing

import (
	"testing"
	"time"
)

// A member that is down delays the end of each round of hellos, so another one can answer and be lost within a round.
func TestOnlyALaterAnswerProvesAStall(t *testing.T) {
	var r Renewal
	r.Met(time.Second, 0, "b", 1)
	r.suspect("b", "silent", 5*time.Second)
	if r.Met(6*time.Second, 2*time.Second, "b", 1); r.Strain.Until != 0 {
		t.Errorf("after an answer from before the silence: %+v", r.Strain)
	}
	if r.Met(8*time.Second, 2*time.Second, "b", 1); r.Strain.Until != 5*time.Second+LastingStrain {
		t.Errorf("after a later answer: %+v", r.Strain)
	}
}
