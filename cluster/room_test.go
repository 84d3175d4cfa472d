package cluster

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const smallDiskSize = 4 << 20

// withMounts reports whether the test may mount. If not, it runs the test in a process with namespaces of its own.
func withMounts(t *testing.T) bool {
	testenv.Need(t, testenv.Slow)
	t.Parallel()
	const inside = "IPVS_HA_TEST_MOUNTS"
	if os.Getenv(inside) != "" {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
		succeed(t, err)
		defer unix.Close(fd)
		lo, err := unix.NewIfreq("lo")
		succeed(t, err)
		lo.SetUint16(unix.IFF_UP)
		if err := unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, lo); err != nil {
			t.Skipf("needs privileges in a user namespace: %v", err)
		}
		return true
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.parallel=10", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  unix.CLONE_NEWUSER | unix.CLONE_NEWNS | unix.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
	}
	switch out, err := cmd.CombinedOutput(); {
	case cmd.Process == nil, err == nil && strings.Contains(string(out), "--- SKIP"):
		t.Logf("%v\n%s", err, out)
		testenv.Skip(t, "needs to mount a tmpfs in a user namespace")
	case err != nil:
		t.Fatalf("%v\n%s", err, out)
	}
	return false
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func smallDisk(t *testing.T) string {
	dir := t.TempDir()
	if err := unix.Mount("disk", dir, "tmpfs", 0, "nr_inodes=64,size="+strconv.Itoa(smallDiskSize)); err != nil {
		t.Skipf("needs to mount a tmpfs: %v", err)
	}
	t.Cleanup(func() { succeed(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

// fill writes a file that leaves so many bytes free.
func fill(t *testing.T, path string, free int64) {
	if err := os.WriteFile(path, make([]byte, smallDiskSize+1), 0o600); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	info, err := os.Stat(path)
	succeed(t, err)
	succeed(t, os.Truncate(path, info.Size()-free))
}

func TestNodeWaitsForRoom(t *testing.T) {
	if !withMounts(t) {
		return
	}
	for _, tc := range []struct {
		name, reason string
		spoil        func(t *testing.T, ballast string)
	}{
		{"full", "no space left", func(t *testing.T, ballast string) { fill(t, ballast+"/0", 0) }},
		{"nearly full", "KiB are needed", func(t *testing.T, ballast string) { fill(t, ballast+"/0", 256<<10) }},
		{"no inodes", "no space left", func(_ *testing.T, ballast string) {
			for i := 0; os.WriteFile(filepath.Join(ballast, strconv.Itoa(i)), nil, 0o600) == nil; i++ {
			}
		}},
		{"read-only", "read-only", func(t *testing.T, ballast string) {
			succeed(t, unix.Mount("", filepath.Dir(ballast), "", unix.MS_REMOUNT|unix.MS_RDONLY, ""))
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				disk, b := smallDisk(t), newBed(t, 1)
				cfg, ballast := b.config(1, 1), filepath.Join(disk, "ballast")
				cfg.DataDir = filepath.Join(disk, "data")
				ids := map[string]bool{}
				for _, start := range []string{"first start", "restart"} {
					succeed(t, os.Mkdir(ballast, 0o700))
					tc.spoil(t, ballast)
					r := b.run(cfg)
					eventually(t, "the reason for waiting at the "+start, func() bool { return strings.Contains(r.State().Waiting, tc.reason) }, r)
					if r.listens() {
						t.Errorf("%s: the cluster port is open", start)
					}
					succeed(t, unix.Mount("", disk, "", unix.MS_REMOUNT, ""))
					succeed(t, os.RemoveAll(ballast))
					formed(t, r)
					ids[r.ID()] = true
					r.stop()
				}
				if len(ids) != 1 {
					t.Errorf("the id has changed: %v", ids)
				}
			})
		})
	}
}

func TestFailedSnapshotFreesItsRoom(t *testing.T) {
	if !withMounts(t) {
		return
	}
	bubble(t, func(t *testing.T) {
		b := newBed(t, 1)
		cfg := b.config(1, 1)
		cfg.DataDir = smallDisk(t)
		r := b.run(cfg)
		formed(t, r)
		r.stop()
		create := func() (raft.SnapshotSink, error) { return r.snaps.Create(1, 9, 9, raft.Configuration{}, 1, nil) }
		sink, err := create()
		succeed(t, err)
		if _, err := sink.Write(make([]byte, smallDiskSize)); !errors.Is(err, unix.ENOSPC) {
			t.Fatalf("the disk is not full: %v", err)
		}
		_ = sink.Cancel()
		succeed(t, datadir.CheckRoom(cfg.DataDir))

		crashed := filepath.Join(cfg.DataDir, datadir.SnapshotsName, "1-2-3.tmp")
		succeed(t, os.Mkdir(crashed, 0o700))
		fill(t, filepath.Join(crashed, datadir.SnapshotContent), 0)
		_, err = create()
		if left, _ := os.ReadDir(filepath.Dir(crashed)); err == nil || len(left) != 1 {
			t.Errorf("a snapshot on a full disk: %v, and leaves %v", err, left)
		}
		formed(t, b.run(cfg))
	})
}
