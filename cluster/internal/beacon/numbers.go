package beacon

import (
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math"
	"os"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

const (
	fileName     = "beacons.json"
	maxFile      = 64 << 10
	saveInterval = time.Minute
	// reserve is how far the file is ahead of the numbers in use. That lasts for days. The wall clock, in
	// nanoseconds, passes it in 67 ms, so the clock alone is a safe floor too.
	reserve = 1 << 26
)

// numbers is the content of the file.
type numbers struct {
	Reserved uint64            `json:"reserved"` // above all numbers that this node has sent
	Heard    map[string]uint64 `json:"heard"`    // the highest number of other nodes, by id
}

// A numberFile keeps numbers across restarts. Its failures are only logged: a director with a full disk
// must still send beacons.
type numberFile struct {
	path string
	log  *slog.Logger

	mu     sync.Mutex
	failed bool
}

func (f *numberFile) load() (n numbers) {
	file, err := os.Open(f.path)
	if err == nil {
		defer file.Close()
		err = json.NewDecoder(io.LimitReader(file, maxFile)).Decode(&n)
	}
	if err == nil && n.Reserved > math.MaxInt64-reserve {
		err = errors.New("the reserved number is too large")
	}
	if err == nil {
		return n
	}
	if !errors.Is(err, os.ErrNotExist) {
		f.log.Warn("cannot read the numbers of heartbeats: they continue from the clock", "file", f.path, "error", err)
	}
	return numbers{}
}

// save calls current under the file's lock, so that older numbers never replace newer ones.
func (f *numberFile) save(current func() numbers) {
	f.mu.Lock()
	defer f.mu.Unlock()
	data, err := json.Marshal(current())
	if err == nil {
		err = durable.Replace(f.path, data)
	}
	if err != nil && !f.failed {
		f.log.Warn("cannot store the numbers of heartbeats: do not set the clock back until the disk works", "file", f.path, "error", err)
	}
	f.failed = err != nil
}
