package cluster

import (
	"errors"
	"testing"
)

func TestWaitingNodeKeepsAnotherIdentity(t *testing.T) {
	dir := t.TempDir()
	first, err := openIdentity(newDisk(dir, writeLimit), "lb")
	if err == nil {
		err = first.close()
	}
	if err != nil {
		t.Fatal(err)
	}
	waiting := &identity{dir: dir, disk: newDisk(dir, writeLimit), unsaved: true}
	defer waiting.close()
	if err := waiting.create(); !errors.Is(err, dirErrDiskStalled) {
		t.Errorf("create over another node.json: %v", err)
	}
}
