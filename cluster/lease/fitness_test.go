package lease

import (
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
)

func TestFitnessOrder(t *testing.T) {
	best := []Fitness{{Preference: 60}, {Preference: 50}, {Class: 1, Preference: 100}, {Class: 2}, {Class: MaxClass, Preference: 1}}
	for i, a := range best {
		for j, b := range best {
			if got := comesFirst(a, "x", b, "x"); got != (i < j) {
				t.Errorf("%+v before %+v: %t", a, b, got)
			}
		}
	}
	if !comesFirst(Fitness{}, "a", Fitness{}, "b") || comesFirst(Fitness{}, "b", Fitness{}, "a") {
		t.Error("with equal fitness, the lower id must come first")
	}
}

func TestFitnessIsBounded(t *testing.T) {
	f := Fitness{Class: 1 << 20, Preference: -3, Reasons: []string{strings.Repeat("ä", maxReason), "a\xffb"}}
	for range 2 * maxReasons {
		f.Reasons = append(f.Reasons, "x")
	}
	f = f.Bounded()
	if f.Class != WitnessClass || f.Preference != 0 || len(f.Reasons) != maxReasons || len(f.Reasons[0]) > maxReason || f.Reasons[1] != "ab" {
		t.Errorf("%+v", f)
	}
}

// TestDamper: the others hear at once that a node is worse, and after a while without a relapse
// that it is better.
func TestDamper(t *testing.T) {
	var d damper
	for _, step := range []struct {
		at     time.Duration // seconds
		class  int
		settle time.Duration // seconds
		told   int
	}{
		{7, 0, 0, MaxClass}, // just started
		{9, 0, 0, MaxClass},
		{10, 7, 0, 7},
		{11, 1, 0, 7},
		{12, 7, 0, 7},
		{13, 1, 0, 7},
		{14, 0, 0, 7},
		{15, 0, 0, 0},
		{16, 4, 0, 4},
		{17, 5, 0, 5},
		{18, 5, 0, 5},
		{20, 0, 0, 5},
		{21, 0, 0, 0},
		{22, 4, 2, 4}, // the other directors may have the same fault
		{26, 0, 0, 4},
		{27, 0, 0, 0},
		{28, 4, 0, 4},
		{31, 0, 0, 0},
		{32, 7, 0, 7},
		{34, 4, 2, 7}, // a worse fault hides it
		{35, 0, 0, 4},
		{39, 0, 0, 0},
	} {
		before := d.now.Class
		changed := d.set(step.at*time.Second, Fitness{Class: step.class, Preference: int(step.at), Settle: step.settle * time.Second})
		if d.told.Class != step.told || d.told.Preference != int(step.at) {
			t.Errorf("at %d: told %+v, want class %d", step.at, d.told, step.told)
		}
		if want := step.at != 7 && step.class != before; changed != want {
			t.Errorf("at %d: changed %t", step.at, changed)
		}
	}
}

func TestWeightsRefineTheClass(t *testing.T) {
	best := []Fitness{
		{},
		{Class: 2, Weights: Weights{1: 900}},
		{Class: 16, Weights: Weights{4: 1}},
		{Class: 18, Weights: Weights{1: 1, 4: 1}},
		{Class: 16, Weights: Weights{4: 2}, Preference: 100},
		{Class: 64, Weights: Weights{6: 2}},
		{Class: MaxClass}, // just started
		{Class: 1, Weights: Weights{1}, Barred: true},
	}
	for i, a := range best {
		for j, b := range best {
			if got := a.Bounded().Fitter(b.Bounded()); got != (i < j) {
				t.Errorf("%+v is fitter than %+v: %t", a, b, got)
			}
		}
	}
	if old := (Fitness{Class: 16}); old.Fitter(best[4]) || best[4].Fitter(old) {
		t.Error("a release without weights is not compared by class alone")
	}
}

func TestDamperDelaysLowerWeights(t *testing.T) {
	one, two := Fitness{Class: 1, Weights: Weights{1}}, Fitness{Class: 1, Weights: Weights{2}}
	var d damper
	d.set(-leasing.SteadyTime, one)
	d.set(0, one)
	if !d.set(time.Second, two) || d.told.Weights != two.Weights {
		t.Errorf("a second fault: told %+v", d.told)
	}
	if d.set(2*time.Second, one); d.told.Weights != two.Weights {
		t.Errorf("a moment after its end: told %+v", d.told)
	}
}
