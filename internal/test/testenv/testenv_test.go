package testenv

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// recorder is a test that only notes how it ends.
type recorder struct {
	testing.TB
	name, end, excuse string
}

func (r *recorder) Name() string          { return r.name }
func (r *recorder) Attr(_, value string)  { r.excuse = value }
func (r *recorder) Skipf(string, ...any)  { r.end = "skip"; runtime.Goexit() }
func (r *recorder) Fatalf(string, ...any) { r.end = "fail"; runtime.Goexit() }

func try(t *testing.T, name string, test func(testing.TB)) *recorder {
	r, done := &recorder{TB: t, name: "TestKernel" + name, end: "pass"}, make(chan struct{})
	go func() {
		defer close(done)
		test(r)
	}()
	<-done
	return r
}

func stage(t *testing.T, variables string) {
	t.Cleanup(selected.Clear)
	for name := range strings.FieldsSeq("REAL_KERNEL NATIVE GUEST PACE ONLY PROGRAMS SUITE SHARE RUNS") {
		t.Setenv("IPVS_HA_"+name, "")
	}
	for variable := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv("IPVS_HA_"+name, strings.ReplaceAll(value, ",", " "))
	}
}

func TestEachStageRunsItsTests(t *testing.T) {
	tests := [][]Requirement{{Netns}, {Netns, EachKernel}, {IPVS}, {IPVS, EachKernel}, {Guest}, {Paced}, {Calm}}
	for variables, want := range map[string]string{
		"":                              "skip skip skip skip skip skip skip",
		"REAL_KERNEL=y NATIVE=y":        "pass pass skip skip skip skip skip",
		"REAL_KERNEL=y NATIVE=y RUNS=5": "pass pass skip skip skip skip pass",
		"REAL_KERNEL=y PACE=1":          "pass pass pass pass skip skip skip",
		"REAL_KERNEL=y GUEST=y":         "pass pass pass pass pass skip skip",
		"REAL_KERNEL=y GUEST=y PACE=0 ONLY=ipvs,guest,paced,calm": "skip skip pass pass pass pass pass",
		"REAL_KERNEL=y GUEST=y PACE=1 ONLY=each-kernel":           "skip pass skip pass skip skip skip",
	} {
		stage(t, variables)
		var got []string
		for _, needs := range tests {
			selected.Clear()
			r := try(t, "", func(t testing.TB) { Need(t, needs...) })
			got = append(got, r.end+r.excuse)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("with %q: %v, want %s", variables, got, want)
		}
	}
}

// Otherwise only the summary of make test-all would notice, after an hour.
func TestANameThatNoStageSelectsFailsAtOnce(t *testing.T) {
	stage(t, "")
	r := try(t, "", func(t testing.TB) {
		t.(*recorder).name = "TestAsRoot"
		Need(t, Netns)
	})
	if r.end != "fail" {
		t.Errorf("it ends with %s", r.end)
	}
}

func TestTheFirstCallSelects(t *testing.T) {
	stage(t, "REAL_KERNEL=y GUEST=y ONLY=ipvs")
	for _, c := range []struct {
		name, want string
		need       Requirement
	}{
		{"/a", "pass", IPVS},
		{"/a", "pass", Netns},
		{"/a/part/of it", "pass", Netns},
		{"/a/paced", "skip", Paced},
		{"/ab", "skip", Netns},
	} {
		if r := try(t, c.name, func(t testing.TB) { Need(t, c.need) }); r.end != c.want {
			t.Errorf("%s with %s: %s, want %s", c.name, c.need, r.end, c.want)
		}
	}
}

func TestMissingProgram(t *testing.T) {
	for variables, want := range map[string]string{"": "skip", "PROGRAMS=required": "fail"} {
		stage(t, variables)
		if r := try(t, "", func(t testing.TB) { Program(t, "no-such-program") }); r.end != want || r.excuse != "" {
			t.Errorf("with %q: %+v, want %s", variables, r, want)
		}
		if path := Program(t, "no-such-program", "sh"); !strings.HasSuffix(path, "/sh") {
			t.Errorf("the second choice is %q", path)
		}
	}
}

func TestEachSuiteRunsItsTests(t *testing.T) {
	for variables, want := range map[string]string{
		"":                         "pass, pass, pass",
		"SUITE=test":               "pass, skip, skip",
		"SUITE=test ONLY=ipvs":     "skip, skip, skip",
		"SUITE=test-all":           "skip, pass, skip only in make test-full",
		"SUITE=test-all ONLY=ipvs": "skip, skip, skip",
		"SUITE=test-full":          "skip, pass, pass",
	} {
		stage(t, variables)
		var got []string
		for _, need := range []Requirement{First, Campaign, Full} {
			selected.Clear()
			r := try(t, "", func(t testing.TB) { Need(t, need) })
			got = append(got, strings.TrimSpace(r.end+" "+r.excuse))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("with %q: %q, want %s", variables, got, want)
		}
	}
}

func TestEachTestIsInOneShare(t *testing.T) {
	runs := map[int]int{}
	for share := range 3 {
		stage(t, fmt.Sprintf("SHARE=%d/3", share+1))
		size := 0
		for i := range 30 {
			test := try(t, fmt.Sprint(i), func(t testing.TB) { Need(t) })
			if part := try(t, fmt.Sprint(i, "/part"), func(t testing.TB) { Need(t) }); part.end != test.end {
				t.Errorf("test %d: %s, but its subtest: %s", i, test.end, part.end)
			}
			if test.end == "pass" {
				runs[i]++
				size++
			}
		}
		if size < 5 {
			t.Errorf("share %d has %d of 30 tests", share+1, size)
		}
	}
	for i := range 30 {
		if runs[i] != 1 {
			t.Errorf("test %d has run %d times", i, runs[i])
		}
	}
	for _, wrong := range []string{"3", "0/3", "4/3", "1/0", "1/3x"} {
		stage(t, "SHARE="+wrong)
		if r := try(t, "", func(t testing.TB) { Need(t) }); r.end != "fail" {
			t.Errorf("SHARE=%s: %s", wrong, r.end)
		}
	}
}

func TestOtherCommandIsAnExcuse(t *testing.T) {
	r := try(t, "", func(t testing.TB) { Given(t, "IPVS_HA_NEVER_SET", "make other") })
	if r.end != "skip" || r.excuse != "only in make other" {
		t.Errorf("%+v", r)
	}
}
