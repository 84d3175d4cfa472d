package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const costsHead = `# What each test executes in a paced guest of make test-all: its stage, its name, and billions of instructions.
# make costs writes this file. The shares of the stage e2e are balanced by it.
`

// shareSuffix is the number of a share in the name of its stage.
var shareSuffix = regexp.MustCompile(`^(` + testenv.SharedStage + `)-\d+$`)

// measuredCosts returns the costs of the tests that have passed in paced guests. A test that is left to make test-full
// has the cost 0.
func measuredCosts(results fs.FS) (costs []testenv.Cost, err error) {
	files, err := fs.Glob(results, "*.json")
	if err != nil {
		return nil, err
	}

	for _, file := range files {
		name, tests := strings.TrimSuffix(file, ".json"), outcomes{}
		if err := tests.read(results, name); err != nil {
			return nil, fmt.Errorf("results of %s: %w", name, err)
		}

		stage := shareSuffix.ReplaceAllString(name, "$1")
		for test, o := range tests {
			switch {
			case o.subtest:
			case o.passed && o.instructions > 0:
				costs = append(costs, testenv.Cost{Stage: stage, Test: test, Billions: float64(o.instructions) / 1e9})
			case o.excuse == testenv.OnlyInFull:
				costs = append(costs, testenv.Cost{Stage: stage, Test: test})
			}
		}
	}
	return costs, nil
}

// writeCosts writes the stored costs, with those of the results in their place.
func writeCosts(w io.Writer, stored []testenv.Cost, results fs.FS) error {
	measured, err := measuredCosts(results)
	if err != nil {
		return err
	}
	if len(measured) == 0 {
		return errors.New("no test has passed in a paced guest: check RUN, or run make test-all first")
	}

	newest := map[[2]string]testenv.Cost{}
	for _, c := range slices.Concat(stored, measured) {
		newest[[2]string{c.Stage, c.Test}] = c
	}
	costs := slices.SortedFunc(maps.Values(newest), func(a, b testenv.Cost) int {
		return cmp.Or(cmp.Compare(a.Stage, b.Stage), cmp.Compare(a.Test, b.Test))
	})

	text := costsHead
	for _, c := range costs {
		if c.Billions > 0 {
			text += fmt.Sprintf("%s %s %.2f\n", c.Stage, c.Test, max(c.Billions, 0.01))
		}
	}
	_, err = io.WriteString(w, text)
	return err
}
