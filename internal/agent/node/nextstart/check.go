// Package nextstart finds out whether the agent of a member would come back after a restart. It repeats the checks of a
// start, on the files as they are now.
//
// A Watcher does that inside the agent, and so with the rights and in the sandbox of the next one. Check does it
// for "ipvs-ha turn", whose program may be of another release than the agent, and which needs the answer of this moment.
package nextstart

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
)

// Prepare is what a start does before it opens the data directory. The secret is nil if none is configured, or with an error.
type Prepare func(configs.Config) (*secret.Secret, error)

// running is what the checks know about the agent that runs.
type running struct {
	address     netip.AddrPort // of its cluster port; invalid: it is not in this network namespace
	environment []string
}

// checkDirectory returns an error if a member could not use its files in dir. Without testWrite, it leaves an idle disk at rest.
func checkDirectory(dir string, testWrite bool) error {
	if err := cluster.CheckFiles(dir); err != nil {
		return err
	}

	lack := cluster.CheckRoom(dir)
	if lack == nil && testWrite {
		lack = cluster.CheckWrite(dir)
	}
	if lack != nil {
		return fmt.Errorf("data directory %s cannot be written: %w", dir, lack)
	}
	return nil
}

// obstacles returns what would keep a member that is prepared for cfg from returning. unusable is the result of checkDirectory.
func (r running) obstacles(cfg configs.Config, unusable error) (list []error) {
	switch {
	case unusable == nil:
		list = append(list, cluster.CheckRecord(cfg.DataDir, cfg.Cluster.Name, fsm.MaxLevel))
	case !r.restartMends(cfg.DataDir, unusable):
		list = append(list, unusable)
	}

	if next := clusterAddress(cfg); r.address.IsValid() && next != r.address {
		list = append(list, cluster.CheckPort(next))
	}
	return slices.DeleteFunc(list, func(err error) bool { return err == nil })
}

// restartMends reports whether unusable comes from the owner or the mode of a directory that systemd sets at each start.
func (r running) restartMends(dir string, unusable error) bool {
	managed := slices.ContainsFunc(r.environment, func(variable string) bool {
		list, found := strings.CutPrefix(variable, "STATE_DIRECTORY=")
		return found && slices.Contains(filepath.SplitList(list), filepath.Clean(dir))
	})
	closed := errors.Is(unix.Access(dir, unix.R_OK|unix.W_OK|unix.X_OK), fs.ErrPermission)
	return managed && closed && errors.Is(unusable, fs.ErrPermission)
}

func clusterAddress(cfg configs.Config) netip.AddrPort {
	return netip.AddrPortFrom(cfg.Cluster.Address, uint16(cfg.Cluster.Port))
}

// Fingerprints returns api.NodeStatus.Secrets for s, which may be nil.
func Fingerprints(s *secret.Secret) (list []string, err error) {
	if s == nil {
		return nil, nil
	}

	authorities, err := s.Authorities()
	for _, a := range authorities {
		list = append(list, string(fsm.SecretOf(a)))
	}
	return list, err
}
