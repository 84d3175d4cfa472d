package testenv

import (
	"fmt"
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

// A share that is much heavier than the others would leave a processor idle at the end of the suite.
func TestSharesAreBalanced(t *testing.T) {
	loads := Loads(storedCosts(t))
	var total float64
	for _, load := range loads {
		total += load
	}

	if slices.Max(loads) > 1.2*total/Shares {
		t.Errorf("the shares have %.1f billion instructions; in costs.txt, move a test from the heaviest to the lightest", loads)
	}
}

func TestStoredShareDecides(t *testing.T) {
	for share := 1; share <= Shares; share++ {
		costs, err := parseCosts(fmt.Sprintf("kernel e2e.TestA 1\ne2e e2e.TestAB 9 1\ne2e e2e.TestA 2 %d\n", share))
		if got := ShareOf("TestA", costs); err != nil || got != share {
			t.Errorf("got the share %d, want %d; error: %v", got, share, err)
		}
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
	for _, line := range []string{"e2e e2e.TestA\n", "e2e e2e.TestA much 1\n", "e2e e2e.TestA 1\n", "e2e e2e.TestA 1 0\n", "e2e e2e.TestA 1 9\n", "kernel e2e.TestA 1 2\n", "<<<<<<< HEAD\n"} {
		if costs, err := parseCosts("# a comment\n" + line); err == nil {
			t.Errorf("%q is read as %v", line, costs)
		}
	}
}
