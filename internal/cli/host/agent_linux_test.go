package host

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

func TestDevDirectory(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	start := func() (configs.Config, io.Closer) {
		t.Helper()
		cfg, lock, err := devConfig()
		if err != nil {
			t.Fatal(err)
		}
		return cfg, lock
	}
	first, lock := start()
	beside, other := start()
	if first.DataDir == beside.DataDir || first.API.Socket == beside.API.Socket || first.Cluster.Address == beside.Cluster.Address {
		t.Errorf("two agents at a time share something: %+v and %+v", first, beside)
	}
	lock.Close()
	next, lock := start()
	if first.DataDir != next.DataDir || first.API.Socket != next.API.Socket {
		t.Errorf("one after the other, data in %s and %s, sockets %s and %s", first.DataDir, next.DataDir, first.API.Socket, next.API.Socket)
	}
	lock.Close()
	other.Close()
	dir := filepath.Dir(first.API.Socket)
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(t.TempDir(), dir); err != nil {
		t.Fatal(err)
	}
	if _, _, err := devConfig(); err == nil {
		t.Error("a link laid by somebody else is followed")
	}
}
