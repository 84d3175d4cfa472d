package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

func TestSummary(t *testing.T) {
	const (
		test    = `{"Package": "vip", "Test": "TestFence", "Action": `
		pass    = test + `"pass"}`
		fail    = test + `"fail"}`
		skip    = test + `"output", "Output": "a_test.go:1: needs a real kernel\n"}` + test + `"skip"}`
		ansible = test + `"attr", "Key": "excuse", "Value": "only in make ansible-test"}` + test + `"skip"}`
		nft     = `{"Package": "vip", "Test": "TestFence/nft", "Action": `
		bpf     = `{"Package": "vip", "Test": "TestFence/bpf", "Action": `
		green   = "unit 0 1\nkernel 0 61\n"
	)
	for _, c := range []struct {
		name, stages, unit, kernel string
		ok                         bool
		says                       string
	}{
		{"a later stage runs it", green, skip, pass, true, "1 passed, 0 failed, 0 skipped"},
		{"another target runs it", green, skip, ansible, true, "skipped 1, only in make ansible-test: vip.TestFence\n0 passed, 0 failed, 1 skipped"},
		{"no stage runs it", green, skip, skip, false, "in every stage: vip.TestFence"},
		{"words excuse nothing", green, skip, test + `"output", "Output": "a_test.go:1: only in make ansible-test\n"}` + skip, false, "in every stage: vip.TestFence"},
		{"no stage runs a subtest", green, skip, nft + `"skip"}` + bpf + `"pass"}` + pass, false, "in every stage: vip.TestFence/nft\n1 passed, 1 failed"},
		{"another stage runs the subtest", green, nft + `"pass"}` + pass, nft + `"skip"}` + pass, true, "1 passed, 0 failed, 0 skipped"},
		{"it passes in another stage", green, fail, pass, false, "FAILED in unit: vip.TestFence"},
		{"the failure is explained", green, test + `"output", "Output": "  a_test.go:2: two owners\n"}` + fail, skip, false, "vip.TestFence\n    a_test.go:2: two owners\n0 passed"},
		{
			"the reason is in the second line", green,
			test + `"output", "Output": "    a_test.go:2: exit 4\n"}` + test + `"output", "Output": "        d2: refused\n"}` + fail,
			skip, false, "a_test.go:2: exit 4 d2: refused\n0 passed",
		},
		{
			"a later subtest passes", green,
			nft + `"output", "Output": "a_test.go:2: two owners\n"}` + strings.Repeat(bpf+`"output", "Output": "a_test.go:3: fine\n"}`, 50) + nft + `"fail"}` + bpf + `"pass"}` + fail,
			skip, false, "vip.TestFence\n    in nft:\n    a_test.go:2: two owners\n0 passed",
		},
		{"it passes on a second try", green, "", fail + pass, false, "0 passed, 1 failed"},
		{"a stage without tests fails", green + "lint 2 5\n", pass, pass, false, "lint                 FAILED"},
		{"results are cut short", green, pass, test, false, "1m1s"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out strings.Builder
			err := summarize(&out, fstest.MapFS{
				"stages": {Data: []byte(c.stages)}, "unit.json": {Data: []byte(c.unit)}, "kernel.json": {Data: []byte(c.kernel)},
			}, time.Minute, "test-all", true)
			if (err == nil) != c.ok || !strings.Contains(out.String(), c.says) {
				t.Errorf("error %v, want success: %t and %q in%s", err, c.ok, c.says, &out)
			}
		})
	}
}

// summaryOf returns the summary of these files, whose stages are green unless they say otherwise.
func summaryOf(suite string, whole bool, files map[string]string) (string, error) {
	results := fstest.MapFS{"stages": {Data: []byte("e2e 0 1 e2e\n")}}
	for name, text := range files {
		results[name] = &fstest.MapFile{Data: []byte(text)}
	}
	var out strings.Builder
	err := summarize(&out, results, time.Minute, suite, whole)
	return out.String(), err
}

func event(test, action, key, value string) string {
	return fmt.Sprintf(`{"Package": "e2e", "Test": %q, "Action": %q, "Key": %q, "Value": %q}`, test, action, key, value)
}

func TestOnlyTheLongerSuitesRequireEveryTest(t *testing.T) {
	files := map[string]string{"e2e.json": event("TestNAT", "pass", "", "") + event("TestFTP", "skip", "", "")}
	for suite, want := range map[string]string{"test": "1 passed, 0 failed, 1 skipped\n", "test-all": "1 passed, 1 failed, 0 skipped\n", "test-full": "1 passed, 1 failed, 0 skipped\n"} {
		if out, err := summaryOf(suite, true, files); (err == nil) != (suite == "test") || !strings.HasSuffix(out, want) {
			t.Errorf("%s: error %v, want %q at the end of%s", suite, err, want, out)
		}
	}
}

func TestSaysWhereSkippedTestsRun(t *testing.T) {
	ran := event("TestNAT", "skip", "", "") + event("TestNAT", "pass", "", "")
	skipped := ran + event("TestFTP", "skip", "", "") + event("TestRPM", "attr", "excuse", "only in make rpm-test")
	const want = "\nThe 2 skipped tests run in make test-all, except"
	if out, err := summaryOf("test", true, map[string]string{"e2e.json": skipped}); err != nil || !strings.Contains(out, want) {
		t.Errorf("error %v, want %q in%s", err, want, out)
	}
	for suite, events := range map[string]string{"test": ran, "test-all": skipped} {
		if out, _ := summaryOf(suite, true, map[string]string{"e2e.json": events}); strings.Contains(out, "skipped tests run") {
			t.Errorf("%s leaves nothing to make test-all:%s", suite, out)
		}
	}
}

func TestNotesFailNothing(t *testing.T) {
	const note = "The newest kernel was not tested: no mirror\n"
	if out, err := summaryOf("test-full", true, map[string]string{"notes": note}); err != nil || !strings.Contains(out, note) {
		t.Errorf("error %v:%s", err, out)
	}
}

func TestPartial(t *testing.T) {
	const reason = "the faults of a pair: they need root\n"
	files := map[string]string{"left-out": reason}
	if out, err := summaryOf("test", false, files); err != nil || !strings.HasSuffix(out, "left out "+reason+"PARTIAL\n") {
		t.Errorf("error %v:%s", err, out)
	}
	if out, err := summaryOf("test", true, files); err == nil || !strings.HasSuffix(out, reason) {
		t.Errorf("with -whole, error %v:%s", err, out)
	}
	files["stages"] = "vet 2 1 vet\n"
	if out, err := summaryOf("test", false, files); err == nil || strings.Contains(out, "PARTIAL") {
		t.Errorf("with a failure, error %v:%s", err, out)
	}
}

func TestFailureSaysHowToRepeatIt(t *testing.T) {
	out, err := summaryOf("test-all", true, map[string]string{"stages": "e2e-3 2 9 e2e SHARE=3/8 SEED=1\nvet 0 1 vet\n", "e2e-3.replay": "make replay DIR=x\n"})
	if err == nil || !strings.HasSuffix(out, "skipped\nrepeat the stage e2e-3: make e2e SHARE=3/8 SEED=1\nmake replay DIR=x\n") {
		t.Errorf("error %v:%s", err, out)
	}
}

func TestStoppedStagesHaveNoVerdict(t *testing.T) {
	files := map[string]string{
		"stages":     "unit 0 1 unit\ne2e-1 stopped 9 e2e\nsteady unstarted 0 steady\n",
		"unit.json":  event("TestNAT", "skip", "", "") + event("TestPlan", "pass", "", ""),
		"e2e-1.json": event("TestFTP", "fail", "", "") + `{"Package": `,
	}
	const want = "  e2e-1                stopped\n  steady               unstarted\n1 passed, 0 failed, 0 skipped\n"
	if out, err := summaryOf("test-all", true, files); err == nil || !strings.HasSuffix(out, want) {
		t.Errorf("error %v, want %q at the end of%s", err, want, out)
	}
}

func TestManyCasesAreCounted(t *testing.T) {
	events := event("TestVRFs/VIPs", "attr", "excuse", "only in make test-full")
	for i := range 5 {
		events += event(fmt.Sprint("TestGroupFaults/lan/", i), "attr", "excuse", "only in make test-full")
	}
	const want = "skipped 6, only in make test-full: e2e.TestGroupFaults (5 cases) e2e.TestVRFs/VIPs\n"
	events += event("TestVRFs", "pass", "", "") + event("TestGroupFaults", "pass", "", "")
	if out, err := summaryOf("test-all", true, map[string]string{"e2e.json": events}); err != nil || !strings.Contains(out, want) {
		t.Errorf("error %v, want %q in%s", err, want, out)
	}
}

func TestBudget(t *testing.T) {
	var events string
	add := func(test string, cost int64) {
		events += event(test, "attr", "instructions", fmt.Sprint(cost)) + event(test, "pass", "", "")
	}
	for i := range int64(11) {
		add(fmt.Sprint("Test", i+1), (i+1)*1e9)
	}
	add("Test1/part", 20e9)
	out, err := summaryOf("test-all", true, map[string]string{"e2e.json": events})
	if want := fmt.Sprintf("86.0 billion instructions, of a budget of %d\n   21.0 e2e.Test1\n   11.0 e2e.Test11\n", budget/1e9); err != nil || !strings.Contains(out, want) {
		t.Errorf("error %v, want %q in%s", err, want, out)
	}
	if !strings.Contains(out, "e2e.Test3\n") || strings.Contains(out, "e2e.Test2\n") {
		t.Errorf("want the ten dearest tests:%s", out)
	}
	add("TestNew", budget)
	for suite, over := range map[string]bool{"test-all": true, "test-full": false} {
		if out, err := summaryOf(suite, true, map[string]string{"e2e.json": events}); err != nil || strings.Contains(out, "OVER THE BUDGET") != over {
			t.Errorf("%s: error %v:%s", suite, err, out)
		}
	}
}
