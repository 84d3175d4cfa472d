package testenv

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
)

// SharedStage is the stage whose tests are divided among several guests.
const SharedStage = "e2e"

// A Cost is what a paced guest executes for one test in make test-all.
type Cost struct {
	Stage, Test string
	Billions    float64 // of instructions
}

// CostsFile is the path of the stored costs from the directory e2e. make costs writes it. It is not embedded, because
// each new cost would then make go test run all packages again.
const CostsFile = "testdata/costs.txt"

// ReadCosts reads a file such as CostsFile.
func ReadCosts(path string) ([]Cost, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return parseCosts(string(text))
}

// ownCosts are those of the package under test. Only e2e has any.
var ownCosts = sync.OnceValues(func() ([]Cost, error) { return ReadCosts(CostsFile) })

func parseCosts(text string) (costs []Cost, err error) {
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "#") {
			continue
		}

		var c Cost
		if _, err := fmt.Sscanf(line, "%s %s %f\n", &c.Stage, &c.Test, &c.Billions); err != nil {
			return nil, fmt.Errorf("costs.txt: %q: want a stage, a test and a number: %w", line, err)
		}
		costs = append(costs, c)
	}
	return costs, nil
}

// inShare reports whether the test belongs to the part that IPVS_HA_SHARE names, such as 3/8. That depends only on its
// name and the stored costs, so a guest gets the same tests on any machine.
func inShare(t testing.TB) bool {
	t.Helper()
	text := os.Getenv("IPVS_HA_SHARE")
	if text == "" {
		return true
	}

	var share, shares int
	if _, err := fmt.Sscanf(text+"\n", "%d/%d\n", &share, &shares); err != nil || share < 1 || share > shares {
		t.Fatalf("SHARE=%s: name one part and the number of parts, such as 3/8", text)
	}
	costs, err := ownCosts()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("%v", err)
	}

	test, _, _ := strings.Cut(t.Name(), "/")
	return shareOf(test, costs, shares) == share-1
}

// shareOf deals the tests out, the dearest first, each to the share that has the least so far. A test without a cost
// gets its share by its name.
func shareOf(test string, costs []Cost, shares int) int {
	costs = slices.DeleteFunc(slices.Clone(costs), func(c Cost) bool { return c.Stage != SharedStage })
	slices.SortStableFunc(costs, func(a, b Cost) int { return cmp.Compare(b.Billions, a.Billions) })

	loads := make([]float64, shares)
	for _, c := range costs {
		lightest := slices.Index(loads, slices.Min(loads))
		if c.Test == SharedStage+"."+test {
			return lightest
		}
		loads[lightest] += c.Billions
	}
	return int(crc32.ChecksumIEEE([]byte(test)) % uint32(shares))
}
