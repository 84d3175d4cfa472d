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
# In the stage e2e, the number of its share follows. make costs writes this file, and keeps the shares.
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

// writeCosts writes the stored costs, with those of the results in their place. A test keeps its share.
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
		key := [2]string{c.Stage, c.Test}
		c.Share = cmp.Or(c.Share, newest[key].Share)
		newest[key] = c
	}
	costs := slices.SortedFunc(maps.Values(newest), func(a, b testenv.Cost) int {
		return cmp.Or(cmp.Compare(a.Stage, b.Stage), cmp.Compare(a.Test, b.Test))
	})

	costs = slices.DeleteFunc(costs, func(c testenv.Cost) bool { return c.Billions == 0 })

	text := costsHead
	for i, c := range costs {
		text += fmt.Sprintf("%s %s %.2f", c.Stage, c.Test, max(c.Billions, 0.01))
		if c.Stage == testenv.SharedStage {
			costs[i].Share = cmp.Or(c.Share, lightest(costs))
			text += fmt.Sprintf(" %d", costs[i].Share)
		}
		text += "\n"
	}
	_, err = io.WriteString(w, text)
	return err
}

// lightest returns the share that a new test gets.
func lightest(costs []testenv.Cost) int {
	loads := testenv.Loads(costs)
	return 1 + slices.Index(loads, slices.Min(loads))
}
