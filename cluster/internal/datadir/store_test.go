package datadir

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestStoreKnowsItsLastConfiguration(t *testing.T) {
	var s Store
	for _, step := range []struct {
		entry raft.Log
		want  uint64
	}{
		{raft.Log{Index: 1, Type: raft.LogConfiguration}, 1},
		{raft.Log{Index: 2, Type: raft.LogCommand}, 1},
		{raft.Log{Index: 3, Type: raft.LogConfiguration}, 3},
		{raft.Log{Index: 3, Type: raft.LogNoop}, 2}, // a new leader replaces it
	} {
		if s.noteStored(&step.entry); s.LastConfiguration.Load() != step.want {
			t.Errorf("after %v at %d: %d, want %d", step.entry.Type, step.entry.Index, s.LastConfiguration.Load(), step.want)
		}
	}
}

// TestReplenishIsNoSample: on an idle node, it would make a slow disk seem fast.
func TestReplenishIsNoSample(t *testing.T) {
	disk := NewDisk(t.TempDir(), WriteLimit)
	store, err := OpenStore(disk, true)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()

	disk.Wrote = func(took time.Duration) { t.Errorf("a write of %v is reported", took) }
	store.Replenish()
}
