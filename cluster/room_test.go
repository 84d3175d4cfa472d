package cluster

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const smallDiskSize = 8 << 20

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
	if err := unix.Mount("disk", dir, "tmpfs", 0, "nr_inodes=128,size="+strconv.Itoa(smallDiskSize)); err != nil {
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

func TestNewNodeWaitsForRoom(t *testing.T) {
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
				succeed(t, os.Mkdir(ballast, 0o700))
				tc.spoil(t, ballast)
				r := b.run(cfg)
				eventually(t, "the reason for waiting", func() bool { return strings.Contains(r.State().Waiting, tc.reason) }, r)
				if r.listens() {
					t.Error("the cluster port is open")
				}

				succeed(t, unix.Mount("", disk, "", unix.MS_REMOUNT, ""))
				succeed(t, os.RemoveAll(ballast))
				formed(t, r)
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
		if free, err := datadir.Free(cfg.DataDir), CheckRoom(cfg.DataDir); free < smallDiskSize/4 || err != nil {
			t.Errorf("after a failed snapshot, %d bytes are free: %v", free, err)
		}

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

// exhaust takes all blocks and inodes of the node's disk.
func (r *running) exhaust() (makeRoom func()) {
	t, ballast := r.t, filepath.Join(r.cfg.DataDir, "ballast")
	succeed(t, os.MkdirAll(ballast, 0o700))
	fill(t, filepath.Join(ballast, "blocks"), 0)
	for i := 0; os.WriteFile(filepath.Join(ballast, strconv.Itoa(i)), nil, 0o600) == nil; i++ {
	}
	return func() { succeed(t, os.RemoveAll(ballast)) }
}

// useUp proposes large commands until done is true, or one fails.
func (r *running) useUp(done func() bool) (err error) {
	for range 1000 {
		if _, _, err = r.Propose(r.t.Context(), make([]byte, 32<<10)); err != nil || done() {
			return err
		}
	}
	r.t.Fatal("a full disk takes any number of commands")
	return nil
}

// TestOneFullDiskStillVotes: the others go on with changes, which must not take the room that an election needs.
func TestOneFullDiskStillVotes(t *testing.T) {
	if !withMounts(t) {
		return
	}
	bubble(t, func(t *testing.T) {
		resize := func(dir string, size int) {
			succeed(t, unix.Mount("", dir, "", unix.MS_REMOUNT, "size="+strconv.Itoa(size)))
		}
		_, nodes := three(t, func(c *Config) { c.DataDir = smallDisk(t); resize(c.DataDir, 8*smallDiskSize) })
		leader, followers := leaderOf(nodes...)
		full, other := followers[0], followers[1]
		resize(full.cfg.DataDir, smallDiskSize)
		full.exhaust()

		succeed(t, leader.useUp(func() bool { return leader.raft.Load().LastIndex() > 200 }))
		if trouble := full.DiskTrouble(); trouble == nil || trouble.Refuses {
			t.Fatalf("the full node has the trouble %+v, want one with which it votes", trouble)
		}
		eventually(t, "a leader that does not count on the full node", func() bool {
			return slices.ContainsFunc(leader.State().Members, func(m Member) bool { return m.Unwritable })
		}, leader)
		_, _, err := full.Propose(t.Context(), []byte("x"))
		if disk, ok := errors.AsType[*DiskError](err); !ok || disk.Node != full.cfg.Node {
			t.Errorf("a change on the full node: %v", err)
		}

		leader.stop()
		eventually(t, "a leader by the vote of the full node", func() bool { return other.State().IsLeader }, other, full)
		resize(full.cfg.DataDir, 8*smallDiskSize)
		eventually(t, "the end of the trouble", func() bool { return full.DiskTrouble() == nil && other.Frozen() == nil }, full)
		propose(t, other, "goes on")
	})
}

// TestStartWithoutAReserve has a directory as an earlier release leaves it, on a disk that is full.
func TestStartWithoutAReserve(t *testing.T) {
	if !withMounts(t) {
		return
	}
	bubble(t, func(t *testing.T) {
		b := newBed(t, 1)
		cfg := b.config(1, 1)
		cfg.DataDir = smallDisk(t)
		r := b.run(cfg)
		formed(t, r)
		propose(t, r, "first")
		r.stop()

		log := filepath.Join(cfg.DataDir, datadir.LogName)
		succeed(t, os.Truncate(log, 64<<10))
		succeed(t, os.RemoveAll(filepath.Join(cfg.DataDir, durable.ReserveName)))
		makeRoom := r.exhaust()
		if err := CheckRoom(cfg.DataDir); !errors.Is(err, unix.ENOSPC) {
			t.Errorf("without a reserve: %v", err)
		}

		r = b.run(cfg)
		eventually(t, "an election in free pages", func() bool { return r.State().IsLeader }, r)
		if _, _, err := r.Propose(t.Context(), []byte("x")); !errors.Is(err, ErrNoLeader) || !strings.Contains(err.Error(), "no space left") {
			t.Errorf("a change: %v", err)
		}

		makeRoom()
		eventually(t, "the end of the trouble", func() bool { return r.DiskTrouble() == nil }, r)
		r.exhaust()
		succeed(t, CheckRoom(cfg.DataDir))
		propose(t, r, "into the new reserve")
		for range 100 {
			_, err := r.identity.Update(func(*record) error { return nil })
			succeed(t, err)
			r.exhaust()
		}
	})
}

// TestRefusedWriteIsRepeated takes the reserve from under a leader, as a file system that copies on write does.
func TestRefusedWriteIsRepeated(t *testing.T) {
	if !withMounts(t) {
		return
	}
	for _, size := range []int{1, 3} {
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				b := newBed(t, size)
				var nodes []*running
				for i := range size {
					cfg := b.config(i+1, size)
					cfg.DataDir, cfg.writeLimit = smallDisk(t), datadir.WriteLimit
					nodes = append(nodes, b.run(cfg))
				}
				formed(t, nodes...)
				leader, _ := leaderOf(nodes...)
				succeed(t, os.Truncate(filepath.Join(leader.cfg.DataDir, datadir.LogName), 64<<10))
				makeRoom := leader.exhaust()

				err := leader.useUp(func() bool { return false })
				if !errors.Is(err, ErrUnknown) || !strings.Contains(err.Error(), "no space left") {
					t.Errorf("the change that finds no room: %v", err)
				}
				if size > 1 {
					leader.ended()
					return
				}

				time.Sleep(10 * datadir.WriteLimit)
				makeRoom()
				eventually(t, "the end of the trouble", func() bool { return leader.DiskTrouble() == nil }, leader)
				propose(t, leader, "goes on")
			})
		})
	}
}

// TestReadOnlyVoterKeepsToItsRecord: a clean stop has recorded that only short promises are left.
func TestReadOnlyVoterKeepsToItsRecord(t *testing.T) {
	if !withMounts(t) {
		return
	}
	bubble(t, func(t *testing.T) {
		const stretch = 5 * time.Second
		b, _, nodes := leased(t, func(c *Config) { c.DataDir, c.Profile.Stretch = smallDisk(t), stretch })
		time.Sleep(time.Minute)
		_, followers := leaderOf(nodes...)
		r := followers[0]
		r.stop()
		succeed(t, unix.Mount("", r.cfg.DataDir, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""))

		r = b.run(r.cfg)
		eventually(t, "a start without a write", func() bool { return r.State().Leader != "" }, r)
		longest := servingRaft{leaseRaft{r.raft}, r.transport, r.identity}.Longest
		if got, stored := longest(), r.identity.Get().Promised; got > stored || stored >= stretch {
			t.Errorf("it may promise itself %v, and has recorded %v", got, stored)
		}

		succeed(t, unix.Mount("", r.cfg.DataDir, "", unix.MS_REMOUNT, ""))
		eventually(t, "long promises", func() bool { return longest() == stretch && r.DiskTrouble() == nil }, r)
		propose(t, r, "goes on")
	})
}

// TestNoStretchBeyondANeededVoter: the only other voter cannot store what a long promise needs.
func TestNoStretchBeyondANeededVoter(t *testing.T) {
	if !withMounts(t) {
		return
	}
	bubble(t, func(t *testing.T) {
		b, _, nodes := leased(t, func(c *Config) { stretching(c); c.DataDir = smallDisk(t) })
		time.Sleep(time.Minute)
		leader, voter := nodes[0], nodes[1]
		voter.stop()
		succeed(t, unix.Mount("", voter.cfg.DataDir, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""))
		voter = b.run(voter.cfg)
		time.Sleep(time.Minute)
		nodes[2].stop()
		time.Sleep(time.Minute)

		strain(t, leader, voter)
		time.Sleep(2 * leaseProfile.Lease)
		for range 100 {
			if s := leader.leaseStatus(); s.Until <= sinceBoot() {
				t.Fatalf("the lease has ended: %+v", s)
			}
			time.Sleep(leaseProfile.Lease / 2)
		}
	})
}
