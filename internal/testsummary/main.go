// Command testsummary prints the last lines of make test, and decides its exit status.
//
//	testsummary short|long DIRECTORY SECONDS
//
// The directory has a file "stages", with the name, the exit status and the seconds of one stage in each
// line. STAGE.json is the output of go test -json, if the stage has any.
//
// A test or subtest that one stage skips must pass in another, unless it has an excuse from package testenv that still holds.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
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
	took, err := time.ParseDuration(os.Args[len(os.Args)-1] + "s")
	if err != nil || len(os.Args) != 4 {
		log.Fatal("usage: testsummary short|long DIRECTORY SECONDS")
	}
	if err := summarize(os.Stdout, os.DirFS(os.Args[2]), took, os.Args[1]); err != nil {
		log.Fatalf("%v; the output of each stage is in %s", err, os.Args[2])
	}
}

var logLine = regexp.MustCompile(`\.go:\d+: `)

// outcome is what all stages together did with one test or subtest.
type outcome struct {
	subtest bool
	passed  bool
	failed  []string // stages
	told    []string // the last messages of each part that has failed
	excuse  string   // a reason for skipping that no stage can remove
}

// The messages shown for a failed test, and for each of its parts. A CI service may keep only the end of the output.
const maxTold, maxToldOfPart = 24, 12

// maxMessage is the number of characters shown of one message.
const maxMessage = 300

type outcomes map[string]outcome

// summarize prints the summary, and returns an error unless everything has passed.
func summarize(w io.Writer, results fs.FS, took time.Duration, which string) error {
	stages, err := fs.ReadFile(results, "stages")
	if err != nil {
		return err
	}
	tests, ok := outcomes{}, true
	fmt.Fprintf(w, "\nThe %s tests took %s; some stages ran at the same time\n", which, took)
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
	if failed := tests.print(w, which == "long"); failed > 0 || !ok {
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
		name := strings.TrimPrefix(e.Package, "github.com/ipvs-ha/ipvs-ha/") + "." + test
		o := all[name]
		switch part := name + "/" + subtest; {
		case logLine.MatchString(e.Output):
			recent[part] = append(recent[part][max(0, len(recent[part])+1-maxToldOfPart):], strings.TrimSpace(e.Output))
		case strings.HasPrefix(e.Output, "        ") && len(recent[part]) > 0: // a further line of the last message
			if last := &recent[part][len(recent[part])-1]; len(*last) < maxMessage {
				*last += " " + strings.TrimSpace(e.Output)
			}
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
			o.excuse = e.Value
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
				fmt.Fprintf(&failures, "    %.*s\n", maxMessage, line)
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
