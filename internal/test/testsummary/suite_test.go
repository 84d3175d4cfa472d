package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// fakeMake passes, except for the targets in RED and SLOW. A slow one starts what a stage may start, and notes the ids:
// an orphan, a process group, and a child that has no environment and ignores SIGTERM. A red one waits for that.
const fakeMake = `#!/bin/bash
case " $* " in
*" $RED "*)
	[ -z "$SLOW" ] || until [ -e ready ]; do sleep 0.05; done
	echo "replay the guest: make replay DIR=x" >>"$REPLAYS"
	exit 2 ;;
*" ${SLOW:-nothing} "*)
	(sleep 600 & echo $! >>pids)
	timeout 600 sleep 600 & echo $! >>pids
	env -i sh -c 'trap "" TERM; echo $$ >>pids; touch ready; exec sleep 600' &
	wait ;;
esac
`

// runSuite runs tools/test with fake programs, and returns the summary and the directory of the run.
func runSuite(t *testing.T, suite string, variables ...string) (summary, dir string, failure error) {
	t.Helper()
	testenv.Need(t, testenv.Slow)
	dir = t.TempDir()
	files := map[string]string{
		"fake/make":         fakeMake,
		"fake/nproc":        "#!/bin/sh\necho 2\n",
		"fake/go":           "#!/bin/sh\n[ $1 != run ] || [ ! -e bin/results/red ]\n", // it fails like the summary
		"e2e/guest/install": "#!/bin/sh\n",
		"e2e/guest/run":     "#!/bin/sh\n",
	}
	for _, script := range []string{"tools/test", "tools/stop-marked"} {
		text, err := os.ReadFile("../../../" + script)
		if err != nil {
			t.Fatal(err)
		}
		files[script] = string(text)
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755)); err != nil {
			t.Fatal(err)
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(dir, "tools/test"), suite)
	cmd.Env = append(variables, "PATH="+filepath.Join(dir, "fake")+":"+os.Getenv("PATH"))
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		t.Fatalf("the suite has not ended:\n%s", out)
	}
	t.Logf("%v:\n%s", err, out)

	var text strings.Builder
	failure = summarize(&text, os.DirFS(filepath.Join(dir, "bin/results")), time.Minute, suite, true)
	return text.String(), dir, failure
}

func wantLines(t *testing.T, summary string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(`(?m)^ *` + pattern).MatchString(summary) {
			t.Errorf("no line matches %q in%s", pattern, summary)
		}
	}
}

func TestLongSuiteStopsAtTheFirstRedStage(t *testing.T) {
	summary, dir, failure := runSuite(t, "test-all", "RED=SHARE=2/8", "SLOW=unit")
	if failure == nil || strings.Count(summary, "FAILED") != 1 {
		t.Errorf("error %v, want one failure in%s", failure, summary)
	}
	wantLines(t, summary, "quick +ok", "e2e-2 +FAILED", "unit +stopped", "lint +unstarted", "steady +unstarted",
		"repeat the stage e2e-2: make e2e SHARE=2/8 SUITE=test-all SEED=1\nreplay the guest: make replay DIR=x")

	pids, err := os.ReadFile(filepath.Join(dir, "pids"))
	if err != nil || len(strings.Fields(string(pids))) != 3 {
		t.Fatalf("the slow stage has started %q: %v", pids, err)
	}
	for pid := range strings.FieldsSeq(string(pids)) {
		// A zombie has no command line.
		if command, _ := os.ReadFile("/proc/" + pid + "/cmdline"); len(command) > 0 {
			t.Errorf("the process %s is left: %q", pid, command)
		}
	}
}

func TestLongSuiteStopsInItsFirstPart(t *testing.T) {
	summary, _, _ := runSuite(t, "test-all", "RED=quick")
	wantLines(t, summary, "quick +FAILED", "first-native +unstarted")
}

func TestGreenSuiteRunsEveryStage(t *testing.T) {
	summary, dir, failure := runSuite(t, "test-all", "RED=nothing")
	if failure != nil {
		t.Errorf("%v:%s", failure, summary)
	}
	wantLines(t, summary, "lint +ok", "package-test +ok", "steady +ok")

	stages, _ := os.ReadFile(filepath.Join(dir, "bin/results/stages"))
	wantLines(t, string(stages), "random 0 .* SUITE=test-all", fmt.Sprintf("e2e-%[1]d 0 .* SHARE=%[1]d/%[1]d ", testenv.Shares))
}

func TestShortSuiteRunsOnAfterARedStage(t *testing.T) {
	summary, _, _ := runSuite(t, "test", "RED=quick")
	wantLines(t, summary, "quick +FAILED", "first-native +ok")
}
