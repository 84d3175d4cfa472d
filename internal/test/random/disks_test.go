package random

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Each host has a file system of its own for its data directory, so that a story can fill it.

const diskSize = "size=512m"

func (h *host) data() string { return h.file("disk/data") }

func (r *run) addDisk(h *host) {
	disk := h.file("disk")
	r.must(os.Mkdir(disk, 0o700))
	r.must(unix.Mount("disk", disk, "tmpfs", 0, diskSize))
	r.t.Cleanup(func() { r.must(unix.Unmount(disk, unix.MNT_DETACH)) })
}

// fill shrinks the disk of h to what is in use, and returns the repair. A director takes no new VIP that it cannot record.
func (r *run) fill(h *host) (makeRoom func()) {
	r.note("the disk of %s is full", h)
	resize := func(size string) error { return unix.Mount("", h.file("disk"), "", unix.MS_REMOUNT, size) }
	r.await("a full disk", 10*time.Millisecond, func() bool { // the agent may write in between
		var s unix.Statfs_t
		r.must(unix.Statfs(h.file("disk"), &s))
		return resize(fmt.Sprint("nr_blocks=", s.Blocks-s.Bfree)) == nil
	})
	h.diskFull, r.unwell, r.unowned = true, true, true
	return func() {
		r.note("%s has room again", h)
		r.must(resize(diskSize))
		// A write that has just failed may still end the agent.
		for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			r.checkSafety()
		}
		h.diskFull, r.unwell, r.unowned = false, false, false
	}
}

// noteDiskFailure accepts that an agent ends if it cannot write, and cleans up as its unit does.
func (r *run) noteDiskFailure(h *host) {
	if h.diskFull && h.running() && h.agent.Ended() {
		r.note("the agent of %s has ended with status %d", h, h.agent.ProcessState.ExitCode())
		h.agent = nil
		if !h.witness {
			r.release(h)
		}
	}
}

// fullDisk fills a disk, and then lets the owner fail. In a pair, that may keep a loan from ending.
func fullDisk(r *run) {
	if r.rand.IntN(3) > 0 { // an idle agent runs on
		r.freezeTable()
	}
	if r.pair() && r.rand.IntN(4) > 0 {
		r.restartBehind(r.bothWays())
	}
	makeRoom := r.fill(r.target(anyHost))
	r.mendNetwork()
	r.judge()
	r.failOwner()
	makeRoom()
	r.frozen = false
}
