// Command testsummary prints the last lines of make test, and decides its exit status.
//
//	testsummary [-all] DIRECTORY SECONDS
//	testsummary -left STAGE DIRECTORY
//
// The directory has a file "stages", with the name, the exit status and the seconds of one stage in each
// line. STAGE.json is the output of go test -json, if the stage has any.
//
// A test or subtest that one stage skips must pass in another, unless it has an excuse from package testenv.
// With -all, its length is no excuse. -left lists the tests that a stage has left to make test-all.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"log"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
)

func main() {
	log.SetFlags(0)
	long, stage := flag.Bool("all", false, "the long tests have run too"), flag.String("left", "", "list the long tests of this `stage`")
	flag.Parse()
	var err error
	if results := os.DirFS(flag.Arg(0)); *stage != "" {
		err = left(os.Stdout, results, *stage)
	} else if took, wrong := time.ParseDuration(flag.Arg(1) + "s"); wrong != nil {
		log.Fatal("usage: testsummary [-all] DIRECTORY SECONDS")
	} else {
		err = summarize(os.Stdout, results, took, *long)
	}
	if err != nil {
		log.Fatalf("%v; the output of each stage is in %s", err, flag.Arg(0))
	}
}

// left prints the directory and the name of each test that was too long for a stage, or that has such a subtest.
func left(w io.Writer, results fs.FS, stage string) error {
	tests := outcomes{}
	err := tests.read(results, stage)
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		if o := tests[name]; o.excuse == testenv.TooLong {
			test, _, _ := strings.Cut(strings.TrimPrefix(name, o.dir+"."), "/")
			fmt.Fprintf(w, "./%s %s\n", o.dir, test)
		}
	}
	return err
}

var logLine = regexp.MustCompile(`\.go:\d+: `)

// outcome is what all stages together did with one test or subtest.
type outcome struct {
	dir     string
	subtest bool
	passed  bool
	failed  []string // stages
	told    []string // the last messages of each part that has failed
	excuse  string   // a reason for skipping that no stage can remove
}

// The messages shown for a failed test, and for each of its parts. A CI service may keep only the end of the output.
const maxTold, maxToldOfPart = 24, 12

type outcomes map[string]outcome

// summarize prints the summary, and returns an error unless everything has passed.
func summarize(w io.Writer, results fs.FS, took time.Duration, long bool) error {
	stages, err := fs.ReadFile(results, "stages")
	if err != nil {
		return err
	}
	tests, ok := outcomes{}, true
	fmt.Fprintf(w, "\nThe %s took %s; some stages ran at the same time\n", map[bool]string{false: "tests", true: "long tests"}[long], took)
	for line := range strings.Lines(string(stages)) {
		var stage string
		var status, seconds int
		if _, err := fmt.Sscan(line, &stage, &status, &seconds); err != nil {
			return fmt.Errorf("stage %q: %w", line, err)
		}
		word := "ok"
		if status != 0 {
			word, ok = "FAILED", false
		}
		fmt.Fprintf(w, "  %-16s %-6s %6s\n", stage, word, time.Duration(seconds)*time.Second)
		if err := tests.read(results, stage); err != nil {
			return fmt.Errorf("results of %s: %w", stage, err)
		}
	}
	if failed := tests.print(w, long); failed > 0 || !ok {
		return errors.New("the tests have failed")
	}
	return nil
}

// read adds the results of a stage. A subtest that fails is told as part of its test.
func (all outcomes) read(results fs.FS, stage string) error {
	data, err := fs.ReadFile(results, stage+".json")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	recent := map[string][]string{} // by test or subtest, so that those that pass push no failure out
	for decoder := json.NewDecoder(bytes.NewReader(data)); decoder.More(); {
		var e struct{ Action, Package, Test, Output, Key, Value string }
		if err := decoder.Decode(&e); err != nil {
			return err
		}
		if e.Test == "" {
			continue
		}
		test, subtest, _ := strings.Cut(e.Test, "/")
		dir := strings.TrimPrefix(e.Package, "github.com/ipvs-ha/ipvs-ha/")
		name := dir + "." + test
		o := all[name]
		switch part := name + "/" + subtest; {
		case logLine.MatchString(e.Output):
			recent[part] = append(recent[part][max(0, len(recent[part])+1-maxToldOfPart):], strings.TrimSpace(e.Output))
		case e.Action == "fail" && len(recent[part]) > 0:
			if subtest != "" {
				o.told = append(o.told, "in "+subtest+":")
			}
			o.told = append(o.told, recent[part]...)
		}
		if all[name] = o; subtest != "" {
			name += "/" + subtest
			o = all[name]
			o.subtest = true
		}
		switch {
		case e.Action == "pass", e.Action == "fail" && subtest != "":
			o.passed = true
		case e.Action == "fail":
			o.failed = append(o.failed, stage)
		case e.Action == "attr" && e.Key == testenv.Excuse:
			o.dir, o.excuse = dir, e.Value
		}
		all[name] = o
	}
	return nil
}

// print names the tests that did not run or failed, counts the others, and returns the number of failures.
func (all outcomes) print(w io.Writer, long bool) (failed int) {
	passed, skipped, left := 0, 0, map[string][]string{}
	var failures strings.Builder // they come last, because a CI service may keep only the end
	for _, name := range slices.Sorted(maps.Keys(all)) {
		switch o := all[name]; {
		case len(o.failed) > 0:
			failed++
			fmt.Fprintf(&failures, "FAILED in %s: %s\n", strings.Join(o.failed, ", "), name)
			for _, line := range o.told[:min(len(o.told), maxTold)] {
				fmt.Fprintf(&failures, "    %.300s\n", line)
			}
		case o.passed:
			if !o.subtest {
				passed++
			}
		case o.excuse != "" && (!long || o.excuse != testenv.TooLong):
			skipped++
			left[o.excuse] = append(left[o.excuse], name)
		default:
			failed++
			fmt.Fprintf(&failures, "FAILED, skipped or unfinished in every stage: %s\n", name)
		}
	}
	for _, excuse := range slices.Sorted(maps.Keys(left)) {
		fmt.Fprintf(w, "skipped %d, %s: %s\n", len(left[excuse]), excuse, strings.Join(left[excuse], " "))
	}
	fmt.Fprintf(w, "%s%d passed, %d failed, %d skipped\n", &failures, passed, failed, skipped)
	return failed
}
