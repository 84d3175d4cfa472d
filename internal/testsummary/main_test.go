package main

import (
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

func TestSummary(t *testing.T) {
	const (
		test     = `{"Package": "vip", "Test": "TestFence", "Action": `
		pass     = test + `"pass"}`
		fail     = test + `"fail"}`
		skip     = test + `"output", "Output": "a_test.go:1: needs a real kernel\n"}` + test + `"skip"}`
		campaign = test + `"attr", "Key": "excuse", "Value": "only in make campaign"}` + test + `"skip"}`
		nft      = `{"Package": "vip", "Test": "TestFence/nft", "Action": `
		bpf      = `{"Package": "vip", "Test": "TestFence/bpf", "Action": `
		green    = "unit 0 1\nkernel 0 61\n"
	)
	for _, c := range []struct {
		name, stages, unit, kernel string
		ok                         bool
		says                       string
	}{
		{"a later stage runs it", green, skip, pass, true, "1 passed, 0 failed, 0 skipped"},
		{"another target runs it", green, skip, campaign, true, "skipped 1: only in make campaign\n0 passed, 0 failed, 1 skipped"},
		{"no stage runs it", green, skip, skip, false, "in every stage: vip.TestFence"},
		{"words excuse nothing", green, skip, test + `"output", "Output": "a_test.go:1: only in make campaign\n"}` + skip, false, "in every stage: vip.TestFence"},
		{"no stage runs a subtest", green, skip, nft + `"skip"}` + bpf + `"pass"}` + pass, false, "in every stage: vip.TestFence/nft\n1 passed, 1 failed"},
		{"another stage runs the subtest", green, nft + `"pass"}` + pass, nft + `"skip"}` + pass, true, "1 passed, 0 failed, 0 skipped"},
		{"it passes in another stage", green, fail, pass, false, "FAILED in unit: vip.TestFence"},
		{"the failure is explained", green, test + `"output", "Output": "  a_test.go:2: two owners\n"}` + fail, skip, false, "vip.TestFence\n    a_test.go:2: two owners\n0 passed"},
		{
			"a later subtest passes", green,
			nft + `"output", "Output": "a_test.go:2: two owners\n"}` + strings.Repeat(bpf+`"output", "Output": "a_test.go:3: fine\n"}`, 50) + nft + `"fail"}` + bpf + `"pass"}` + fail,
			skip, false, "vip.TestFence\n    in nft:\n    a_test.go:2: two owners\n0 passed",
		},
		{"it passes on a second try", green, "", fail + pass, false, "0 passed, 1 failed"},
		{"a stage without tests fails", green + "lint 2 5\n", pass, pass, false, "lint             FAILED"},
		{"results are cut short", green, pass, test, false, "1m1s"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out strings.Builder
			err := summarize(&out, fstest.MapFS{
				"stages": {Data: []byte(c.stages)}, "unit.json": {Data: []byte(c.unit)}, "kernel.json": {Data: []byte(c.kernel)},
			}, time.Minute)
			if (err == nil) != c.ok || !strings.Contains(out.String(), c.says) {
				t.Errorf("error %v, want success: %t and %q in%s", err, c.ok, c.says, &out)
			}
		})
	}
}
