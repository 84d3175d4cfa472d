package testenv

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func storedCosts(t *testing.T) []Cost {
	costs, err := ReadCosts("../../../e2e/" + CostsFile)
	if err != nil || len(costs) == 0 {
		t.Fatalf("%d stored costs: %v", len(costs), err)
	}
	return costs
}

func TestSharesAreBalanced(t *testing.T) {
	const shares = 8
	costs, loads := storedCosts(t), make([]float64, shares)
	for _, c := range costs {
		if c.Stage == SharedStage {
			loads[shareOf(strings.TrimPrefix(c.Test, "e2e."), costs, shares)] += c.Billions
		}
	}

	if slices.Max(loads) > 1.05*slices.Min(loads) {
		t.Errorf("the shares have %.1f billion instructions; split the dearest test", loads)
	}
}

// A cost without its test would leave a share too light.
func TestCostsNameRealTests(t *testing.T) {
	for _, c := range storedCosts(t) {
		dir, test, _ := strings.Cut(c.Test, ".")
		files, err := filepath.Glob("../../../" + dir + "/*_test.go")
		if err != nil {
			t.Fatal(err)
		}

		declares := func(file string) bool {
			text, err := os.ReadFile(file)
			return err == nil && strings.Contains(string(text), "\nfunc "+test+"(")
		}
		if !slices.ContainsFunc(files, declares) {
			t.Errorf("costs.txt has %s, which does not exist; rename or remove its line", c.Test)
		}
	}
}

func TestDamagedCosts(t *testing.T) {
	for _, line := range []string{"e2e e2e.TestA\n", "e2e e2e.TestA much\n", "e2e e2e.TestA 1 2\n", "<<<<<<< HEAD\n"} {
		if costs, err := parseCosts("# a comment\n" + line); err == nil {
			t.Errorf("%q is read as %v", line, costs)
		}
	}
}
