package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

// SupersededName is the directory with the files that this node had when it was last superseded.
const SupersededName = "superseded"

// setAside moves raft's files into a directory of their own, and makes this a new node. The files of other packages
// stay. After a crash it can be repeated, because it replaces node.json last. old is the content of that file.
func (i *Identity) setAside(old []byte) error {
	parent := filepath.Join(i.dir, SupersededName)
	aside := filepath.Join(parent, filepath.Base(i.rec.ID))
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	earlier, err := os.ReadDir(parent)
	if err != nil {
		return err
	}
	for _, e := range earlier {
		if path := filepath.Join(parent, e.Name()); path != aside {
			if err := os.RemoveAll(path); err != nil {
				return err
			}
		}
	}
	for _, name := range []string{LogName, SnapshotsName, BookName} {
		if err := os.Rename(filepath.Join(i.dir, name), filepath.Join(aside, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := errors.Join(durable.Replace(filepath.Join(aside, IdentityName), old), durable.SyncDir(parent), durable.SyncDir(i.dir)); err != nil {
		return err
	}
	return i.save(Record{ID: RandomID(), Cluster: i.rec.Cluster, Survivor: i.rec.Peer.Address})
}
