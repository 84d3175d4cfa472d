package newvips

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

// markName is the file in the data directory that says to which revision of the table the ownership record belongs. It
// reveals a VIP that was removed and added again while the agent was stopped. Without it, the record is believed.
const markName = "vips.revision"

func readMark(dir string) (revision uint64, known bool) {
	data, err := os.ReadFile(filepath.Join(dir, markName))
	if err == nil {
		revision, err = strconv.ParseUint(strings.TrimSpace(string(data)), 10, 64)
	}
	return revision, err == nil
}

// save writes the mark. It returns false if ctx ends first, because a hung disk must not keep the agent from stopping.
func (g *Gate) save(ctx context.Context, revision uint64) bool {
	done := make(chan error, 1)
	go func() { done <- durable.Replace(filepath.Join(g.c.DataDir, markName), fmt.Appendln(nil, revision)) }()
	select {
	case err := <-done:
		if err != nil {
			g.c.Logger.Warn("after a restart, this director will ask the others about its newest VIPs", "error", err)
		}
		return true
	case <-ctx.Done():
		return false
	}
}
