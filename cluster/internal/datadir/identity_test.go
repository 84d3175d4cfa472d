package datadir

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

func TestWaitingNodeKeepsAnotherIdentity(t *testing.T) {
	dir := t.TempDir()
	first, err := OpenIdentity(NewDisk(dir, WriteLimit), "lb")
	if err == nil {
		err = first.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	waiting := &Identity{dir: dir, disk: NewDisk(dir, WriteLimit), unsaved: true}
	defer waiting.Close()
	if err := waiting.create(); !errors.Is(err, ErrDiskStalled) {
		t.Errorf("create over another node.json: %v", err)
	}
}

// A child has a copy of every descriptor until it executes its program.
func TestCloseUnlocksDespiteACopy(t *testing.T) {
	dir := t.TempDir()
	first, err := OpenIdentity(NewDisk(dir, WriteLimit), "lb")
	if err != nil {
		t.Fatal(err)
	}

	copied, err := unix.Dup(int(first.lock.Load().Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(copied)

	if err := first.Close(); err != nil {
		t.Fatal(err)
	}

	second, err := OpenIdentity(NewDisk(dir, WriteLimit), "lb")
	if err != nil {
		t.Fatalf("the next run: %v", err)
	}
	second.Close()
}
