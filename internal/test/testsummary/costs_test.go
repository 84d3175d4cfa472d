package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestWriteCosts(t *testing.T) {
	event := func(test, rest string) string {
		return fmt.Sprintf(`{"Package": "github.com/ipvs-ha/ipvs-ha/e2e", "Test": %q, "Action": %s}`, test, rest)
	}
	ran := func(test, instructions, end string) string {
		return event(test, `"attr", "Key": "instructions", "Value": "`+instructions+`"`) + event(test, `"`+end+`"`)
	}
	inFull := event("TestMoved", `"attr", "Key": "excuse", "Value": "only in make test-full"`) + ran("TestMoved", "5000000", "skip")
	results := fstest.MapFS{
		"e2e-1.json":       {Data: []byte(ran("TestGrown/case", "2000000000", "pass") + ran("TestGrown", "500000000", "pass") + inFull)},
		"e2e-2.json":       {Data: []byte(event("TestGrown", `"skip"`) + ran("TestFailed", "1000", "fail") + ran("TestNew", "1000", "pass"))},
		"e2e-3.json":       {Data: []byte(ran("TestAdded", "4000000000", "pass"))},
		"kernel-6.12.json": {Data: []byte(ran("TestNew", "3000000000", "pass"))},
	}
	var stored []testenv.Cost
	for i, test := range []string{"TestFailed", "TestGrown", "TestMoved", "TestNotRun"} {
		stored = append(stored, testenv.Cost{Stage: "e2e", Test: "e2e." + test, Billions: 1, Share: i + 1})
	}

	var out strings.Builder
	want := costsHead + "e2e e2e.TestAdded 4.00 3\ne2e e2e.TestFailed 1.00 1\ne2e e2e.TestGrown 2.50 2\n" +
		"e2e e2e.TestNew 0.01 5\ne2e e2e.TestNotRun 1.00 4\nkernel-6.12 e2e.TestNew 3.00\n"
	if err := writeCosts(&out, stored, results); err != nil || out.String() != want {
		t.Errorf("%v:\n%s\nwant\n%s", err, &out, want)
	}

	if err := writeCosts(&out, stored, fstest.MapFS{}); err == nil {
		t.Error("without results, there is no error")
	}
}

func TestStoredCostsAreWithinTheBudget(t *testing.T) {
	costs, err := testenv.ReadCosts("../../../e2e/" + testenv.CostsFile)
	if err != nil {
		t.Fatal(err)
	}

	var billions float64
	for _, c := range costs {
		billions += c.Billions
	}
	if billions == 0 || billions > float64(budget/1e9) {
		t.Errorf("the guests cost %.1f billion instructions, and the budget is %d: leave a case to make test-full", billions, budget/1e9)
	}
}
