// Command testsummary prints the last lines of a suite of tests, and decides its exit status.
//
//	testsummary [-whole] test|test-all|test-full DIRECTORY SECONDS
//	testsummary -costs DIRECTORY
//	testsummary -share TEST
//
// With -costs, it prints e2e/testdata/costs.txt instead, with the costs that the results have. With -share, it prints
// the share of a test of e2e, such as 3/8.
//
// The directory has these files, of which only the first must exist:
//
//	stages        in each line, a stage's name, its exit status, its seconds, and its arguments for make; the status is
//	              "stopped" or "unstarted" if another stage has failed first
//	left-out      in each line, what this machine could not run, and why; with -whole, that is a failure
//	notes         lines for the summary, which fail nothing
//	STAGE.json    the output of go test -json
//	STAGE.replay  how to replay the guests that have failed
//
// In the two longer suites, a test or subtest that one stage skips must pass in another, unless it has an excuse from
// package testenv.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func main() {
	log.SetFlags(0)
	whole := flag.Bool("whole", false, "fail if this machine has left out anything")
	costs := flag.String("costs", "", "print costs.txt with the results in this directory")
	share := flag.String("share", "", "print the share of this test")
	flag.Parse()
	if *share != "" {
		stored, err := testenv.ReadCosts("e2e/" + testenv.CostsFile)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%d/%d\n", testenv.ShareOf(*share, stored), testenv.Shares)
		return
	}
	if *costs != "" {
		stored, err := testenv.ReadCosts("e2e/" + testenv.CostsFile)
		if err == nil {
			err = writeCosts(os.Stdout, stored, os.DirFS(*costs))
		}
		if err != nil {
			log.Fatal(err)
		}
		return
	}

	took, err := time.ParseDuration(flag.Arg(2) + "s")
	if err != nil || flag.NArg() != 3 {
		log.Fatal("usage: testsummary [-whole] test|test-all|test-full DIRECTORY SECONDS")
	}
	if err := summarize(os.Stdout, os.DirFS(flag.Arg(1)), took, flag.Arg(0), *whole); err != nil {
		log.Fatalf("%v; the output of each stage is in %s", err, flag.Arg(1))
	}
}

// summarize prints the summary, and returns an error unless everything has passed.
func summarize(w io.Writer, results fs.FS, took time.Duration, suite string, whole bool) error {
	stages, err := fs.ReadFile(results, "stages")
	if err != nil {
		return err
	}
	tests := outcomes{}
	var repeats strings.Builder // of the stages that have failed
	cutShort := false
	fmt.Fprintf(w, "\nmake %s took %s; some stages ran at the same time\n", suite, took)
	for line := range strings.Lines(string(stages)) {
		var stage, status string
		var seconds int
		if _, err := fmt.Sscan(line, &stage, &status, &seconds); err != nil {
			return fmt.Errorf("stage %q: %w", line, err)
		}
		word := "ok"
		switch status {
		case "0":
		case "stopped", "unstarted": // its results would show the tests that the signal has ended as failures
			cutShort = true
			fmt.Fprintf(w, "  %-20s %s\n", stage, status)
			continue
		default:
			word = "FAILED"
			replay, err := optional(results, stage+".replay")
			if err != nil {
				return err
			}
			fmt.Fprintf(&repeats, "repeat the stage %s: make %s\n%s", stage, strings.Join(strings.Fields(line)[3:], " "), replay)
		}
		fmt.Fprintf(w, "  %-20s %-6s %6s\n", stage, word, time.Duration(seconds)*time.Second)
		if err := tests.read(results, stage); err != nil {
			return fmt.Errorf("results of %s: %w", stage, err)
		}
	}
	leftOut, err := optional(results, "left-out")
	if err != nil {
		return err
	}
	notes, err := optional(results, "notes")
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "%s", notes)
	if cutShort {
		tests.forgetSkipped() // a missing stage might have run them
	}
	tests.printCosts(w, suite == "test-all")
	failed := tests.print(w, suite != "test")
	fmt.Fprint(w, &repeats)
	for line := range strings.Lines(string(leftOut)) {
		fmt.Fprint(w, "left out ", line)
	}
	switch {
	case failed > 0 || repeats.Len() > 0:
		return errors.New("the tests have failed")
	case cutShort:
		return errors.New("some stages have not run to their end")
	case len(leftOut) > 0 && whole:
		return errors.New("nothing may be left out with CI=true or KERNELS, or in the longer suites")
	case len(leftOut) > 0:
		fmt.Fprintln(w, "PARTIAL")
	}
	return nil
}

// optional reads a file that counts as empty if it does not exist.
func optional(results fs.FS, name string) ([]byte, error) {
	data, err := fs.ReadFile(results, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, err
}
