package servers

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/inherited"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The recorded data directories lack this file, because their agent has no IPVS.
func TestStoredTakeoversOpen(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "takeovers.json"), []byte(`{"services":["tcp://10.9.0.100:80"]}`), 0o600); err != nil {
		t.Fatal(err)
	}

	got := NewChecker(Config{DataDir: dir, Logger: slog.New(slog.DiscardHandler)}).loadTakeovers()
	if !slices.Equal(got, []ipvs.ServiceKey{farmKey}) {
		t.Errorf("%v", got)
	}
}

func TestATakeoverOutlastsTheAgent(t *testing.T) {
	table := farmTable(1, "", "health: {fail_open: never, when_down: remove}")
	dir := t.TempDir()
	agent := func(table string, steps func(*farm)) {
		synctest.Test(t, func(t *testing.T) {
			f := &farm{dataDir: dir, patterns: map[int][]bool{0: {true}}} // the server fails from its first probe on
			f.start(t, "", table)
			steps(f)
		})
	}

	agent("services: []", func(f *farm) {
		if _, err := f.checker.Inherit(f.t.Context(), []inherited.Service{{Key: farmKey, Servers: []netip.AddrPort{farmServer(0)}}}); err != nil {
			f.t.Fatal(err)
		}
		f.node.Apply(f.t, table)
		f.after(time.Minute, "1")
	})

	agent(table, func(f *farm) {
		f.after(time.Minute, "1")
		f.pattern(0, false)
		f.after(time.Minute, "1")
	})
	agent(table, func(f *farm) { f.after(time.Minute, "-") })
}
