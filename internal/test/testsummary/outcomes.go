package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

var logLine = regexp.MustCompile(`\.go:\d+: `)

// outcome is what all stages together did with one test or subtest.
type outcome struct {
	subtest bool
	passed  bool
	failed  []string // stages
	told    []string // the last messages of each part that has failed
	excuse  string   // a reason for skipping that no stage can remove

	// instructions are those of paced guests. A test has those of its subtests too.
	instructions int64
}

// The messages shown for a failed test, and for each of its parts. A CI service may keep only the end of the output.
const maxTold, maxToldOfPart = 24, 12

// maxMessage is the number of characters shown of one message.
const maxMessage = 300

type outcomes map[string]outcome

// read adds the results of a stage. A subtest that fails is told as part of its test.
func (all outcomes) read(results fs.FS, stage string) error {
	data, err := optional(results, stage+".json")
	if err != nil {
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
		if e.Action == "attr" && e.Key == testenv.Instructions {
			count, err := strconv.ParseInt(e.Value, 10, 64)
			if err != nil {
				return fmt.Errorf("the instructions of %s: %w", e.Test, err)
			}
			o.instructions += count
		}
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

// forgetSkipped removes the tests that have neither a result nor an excuse.
func (all outcomes) forgetSkipped() {
	maps.DeleteFunc(all, func(_ string, o outcome) bool { return !o.passed && len(o.failed) == 0 && o.excuse == "" })
}

// print names the tests that did not run or failed, counts the others, and returns the number of failures. Unless
// every test must run, it only counts those that did not, and says where they run.
func (all outcomes) print(w io.Writer, every bool) (failed int) {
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
		case !every:
			skipped++
		case o.excuse != "":
			skipped++
			left[o.excuse] = append(left[o.excuse], name)
		default:
			failed++
			fmt.Fprintf(&failures, "FAILED, skipped or unfinished in every stage: %s\n", name)
		}
	}
	for _, excuse := range slices.Sorted(maps.Keys(left)) {
		fmt.Fprintf(w, "skipped %d, %s: %s\n", len(left[excuse]), excuse, list(left[excuse]))
	}
	// The exceptions cannot be counted yet, because a test ends at its first unmet need, before it gives an excuse.
	if !every && skipped > 0 {
		fmt.Fprintf(w, "The %d skipped tests run in make test-all, except those that it lists with a reason, such as %q\n", skipped, testenv.OnlyInFull)
	}
	fmt.Fprintf(w, "%s%d passed, %d failed, %d skipped\n", &failures, passed, failed, skipped)
	return failed
}

// subtestOf matches the name of a subtest, and captures that of its test.
var subtestOf = regexp.MustCompile(`^(.*?\.Test[^/]*)/`)

// list joins sorted names. Of a test with many subtests among them, it gives only the number.
func list(names []string) string {
	subtests := map[string]int{}
	for _, name := range names {
		if m := subtestOf.FindStringSubmatch(name); m != nil {
			subtests[m[1]]++
		}
	}
	var words []string
	for _, name := range names {
		if m := subtestOf.FindStringSubmatch(name); m != nil && subtests[m[1]] > 4 {
			name = fmt.Sprintf("%s (%d cases)", m[1], subtests[m[1]])
		}
		words = append(words, name)
	}
	return strings.Join(slices.Compact(words), " ")
}
