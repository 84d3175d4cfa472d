package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// CheckFiles returns an error if dir lacks the files of a member, or if the caller may not use them as a start does.
func CheckFiles(dir string) error {
	const file, directory = unix.R_OK | unix.W_OK, unix.R_OK | unix.W_OK | unix.X_OK
	for _, need := range []struct {
		name    string
		mode    uint32
		created bool // by a start
	}{
		{"", directory, false}, {IdentityName, unix.R_OK, false}, {LogName, file, false}, {lockName, file, true}, {SnapshotsName, directory, true},
	} {
		path := filepath.Join(dir, need.name)
		switch err := unix.Faccessat(unix.AT_FDCWD, path, need.mode, unix.AT_EACCESS); {
		case err == nil, errors.Is(err, fs.ErrNotExist) && need.created:
		case errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("data directory: %s: %w, so this node has lost its votes and its copy of the table", path, err)
		default:
			return fmt.Errorf("data directory: the agent cannot write %s: %w", path, err)
		}
	}
	return nil
}

// CheckRecord returns the record in dir, or the error with which OpenIdentity would refuse it.
func CheckRecord(dir, cluster string) (Record, error) {
	i := &Identity{dir: dir}
	data, err := os.ReadFile(i.path())
	if err != nil {
		return Record{}, fmt.Errorf("identity: %w", err)
	}

	if err := i.decode(data); err != nil {
		return Record{}, err
	}
	return i.rec, i.checkCluster(cluster)
}

// decode sets the record from the content of its file.
func (i *Identity) decode(data []byte) error {
	if err := json.Unmarshal(data, &i.rec); err != nil {
		return Damaged(i.dir, IdentityName, "is damaged: "+err.Error())
	}
	if i.rec.ID == "" || i.rec.Cluster == "" {
		return Damaged(i.dir, IdentityName, "is damaged: the node's id or the cluster's name is missing")
	}
	return nil
}

// checkCluster returns an error if the record is of another cluster.
func (i *Identity) checkCluster(cluster string) error {
	if i.rec.Cluster == cluster {
		return nil
	}
	return fmt.Errorf("data directory %s belongs to cluster %q, not %q: correct cluster.name or, to start as a new node without its table, delete the directory", i.dir, i.rec.Cluster, cluster)
}
