package main

import (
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
		{"a stage without tests fails", green + "lint 2 5\n", pass, pass, false, "lint             FAILED"},
		{"results are cut short", green, pass, test, false, "1m1s"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out strings.Builder
			err := summarize(&out, fstest.MapFS{
				"stages": {Data: []byte(c.stages)}, "unit.json": {Data: []byte(c.unit)}, "kernel.json": {Data: []byte(c.kernel)},
			}, time.Minute, "short")
			if (err == nil) != c.ok || !strings.Contains(out.String(), c.says) {
				t.Errorf("error %v, want success: %t and %q in%s", err, c.ok, c.says, &out)
			}
		})
	}
}

func TestLongTestsMustRunInTheEnd(t *testing.T) {
	const (
		fence   = `{"Package": "github.com/ipvs-ha/ipvs-ha/vip/fence", "Test": "TestFence", "Action": `
		nft     = `{"Package": "github.com/ipvs-ha/ipvs-ha/vip/fence", "Test": "TestFence/a_0.1_s", "Action": `
		ansible = `{"Package": "e2e", "Test": "TestAnsible", "Action": "attr", "Key": "excuse", "Value": "only in make ansible-test"}`
	)
	results := fstest.MapFS{
		"stages":      {Data: []byte("native 0 1\nnative-long 0 1\n")},
		"native.json": {Data: []byte(ansible + nft + `"attr", "Key": "excuse", "Value": "only in make test-all"}` + nft + `"skip"}` + fence + `"pass"}`)},
	}
	var out strings.Builder
	check := func(which string, ok bool, says string) {
		t.Helper()
		out.Reset()
		if err := summarize(&out, results, time.Minute, which); (err == nil) != ok || !strings.Contains(out.String(), says) {
			t.Errorf("error %v, want success: %t and %q in%s", err, ok, says, &out)
		}
	}
	check("short", true, "only in make test-all: vip/fence.TestFence/a_0.1_s\n")
	check("long", false, "in every stage: vip/fence.TestFence/a_0.1_s\n")
	results["native-long.json"] = &fstest.MapFile{Data: []byte(nft + `"pass"}` + fence + `"pass"}`)}
	check("long", true, "only in make ansible-test: e2e.TestAnsible\n1 passed, 0 failed, 1 skipped")
}
