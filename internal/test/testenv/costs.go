package testenv

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"strings"
	"sync"
	"testing"
)

// SharedStage is the stage whose tests are divided among several guests.
const SharedStage = "e2e"

// Shares is the number of those guests, as in tools/test.
const Shares = 8

// A Cost is what a paced guest executes for one test in make test-all.
type Cost struct {
	Stage, Test string
	Billions    float64 // of instructions
	Share       int     // from 1 to Shares in SharedStage, and else 0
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

		c, err := parseCost(line)
		if err != nil {
			return nil, fmt.Errorf("costs.txt: %q: want a stage, a test, a number, and in the stage %s a share: %w", line, SharedStage, err)
		}
		costs = append(costs, c)
	}
	return costs, nil
}

func parseCost(line string) (c Cost, err error) {
	if !strings.HasPrefix(line, SharedStage+" ") {
		_, err = fmt.Sscanf(line, "%s %s %f\n", &c.Stage, &c.Test, &c.Billions)
		return c, err
	}

	_, err = fmt.Sscanf(line, "%s %s %f %d\n", &c.Stage, &c.Test, &c.Billions, &c.Share)
	if err == nil && (c.Share < 1 || c.Share > Shares) {
		err = fmt.Errorf("the shares go from 1 to %d", Shares)
	}
	return c, err
}

// Loads returns the billions of instructions in each share.
func Loads(costs []Cost) []float64 {
	loads := make([]float64, Shares)
	for _, c := range costs {
		if c.Share > 0 {
			loads[c.Share-1] += c.Billions
		}
	}
	return loads
}

// inShare reports whether the test belongs to the part that IPVS_HA_SHARE names, such as 3/8. That depends only on its
// name and its stored share, so a guest gets the same tests on any machine.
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
	return (ShareOf(test, costs)-1)%shares == share-1
}

// ShareOf returns the share of a test of e2e, from 1 to Shares. A test without a stored share gets one by its name.
// Neither depends on other tests, so a new cost gives no test other neighbours.
func ShareOf(test string, costs []Cost) int {
	for _, c := range costs {
		if c.Stage == SharedStage && c.Test == SharedStage+"."+test {
			return c.Share
		}
	}
	return 1 + int(crc32.ChecksumIEEE([]byte(test))%Shares)
}
