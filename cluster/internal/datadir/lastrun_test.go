package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestEndedRun(t *testing.T) { synctest.Test(t, testEndedRun) }

func testEndedRun(t *testing.T) {
	dir, copied := t.TempDir(), t.TempDir()
	expect := func(what, dir string, want uint64, err error) {
		t.Helper()
		if got := EndedRun(dir); got != want || err != nil {
			t.Fatalf("%s: run %d, want %d; error %v", what, got, want, err)
		}
	}
	expect("without a lock", dir, 0, nil)
	i, err := OpenIdentity(NewDisk(dir, time.Minute), "lb")
	expect("at the start", dir, 0, err)
	expect("while it runs", dir, 0, errors.Join(i.NoteRun(5), i.NoteRun(7)))
	time.AfterFunc(exitTime/2, func() { i.Close() })
	expect("while it ends", dir, 7, nil)
	expect("in a copy", copied, 0, os.CopyFS(copied, os.DirFS(dir)))
	expect("with a part of the note", dir, 0, os.Truncate(filepath.Join(dir, lockName), 20))
	expect("with the empty lock of an older release", dir, 0, os.Truncate(filepath.Join(dir, lockName), 0))
}
