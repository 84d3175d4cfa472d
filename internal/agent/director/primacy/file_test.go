package primacy

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
)

type namedNode struct{ peers.Node }

func (namedNode) ID() string { return "w" }

func openIn(dir string) (*Keeper, *strings.Builder) {
	log := &strings.Builder{}
	return Open(Config{Node: namedNode{}, DataDir: dir, Logger: slog.New(slog.NewTextHandler(log, nil))}), log
}

func TestDamagedFile(t *testing.T) {
	for _, text := range []string{"", "{", "null", "{}", `{"lineages": {"db": {"a": "1"}}}`, `{"lineages": {}, "marks": {"db": {"mark": "x"}}}`} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, recordFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if k, log := openIn(dir); !k.machine.lost || !strings.Contains(log.String(), recordFile) {
			t.Errorf("%q counts as intact; the log has %q", text, log)
		}
	}
}

// A witness answers although its disk fails, and stores what it has heard when the disk works again.
func TestWitnessRemembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "late")
		k, log := openIn(dir)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = k.Run(ctx, nil) }()

		k.Answer("b", Word{"db": {Lineage: Lineage{"a": 1, "b": 2}}})
		synctest.Wait()
		if got := k.Answer("a", Word{"db": {Lineage: Lineage{"a": 1}}}); got["db"].Lineage.incumbent() != "b" || !strings.Contains(log.String(), "cannot store") {
			t.Errorf("got %+v; the log has %q", got, log)
		}

		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(storeRetry)
		synctest.Wait()
		next, _ := openIn(dir)
		if got := next.Answer("a", Word{"db": {}}); got["db"].Lineage.incumbent() != "b" {
			t.Errorf("after a restart, got %+v", got)
		}
	})
}

func TestCompatRecordedPrimaries(t *testing.T) {
	compat.EachDataDir(t, func(t *testing.T, dir string) {
		r, err := readRecord(filepath.Join(dir, recordFile))
		if err != nil {
			t.Fatal(err)
		}
		if r.Lineages != nil && (len(r.Lineages["default"]) != 1 || r.Marks["default"].Mark != deposed) { // from 0.9.0 on
			t.Errorf("got %+v, want one director that has served", r)
		}
	})
}
