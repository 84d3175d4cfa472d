package datadir

import (
	"errors"
	"testing"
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
