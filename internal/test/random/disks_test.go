package random

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Each host has a file system of its own for its data directory, so that a story can fill it, or make it read-only.

const diskSize = "size=512m"

func (h *host) data() string { return h.file("disk/data") }

func (r *run) addDisk(h *host) {
	disk := h.file("disk")
	r.must(os.Mkdir(disk, 0o700))
	r.must(unix.Mount("disk", disk, "tmpfs", 0, diskSize))
	r.t.Cleanup(func() { r.must(unix.Unmount(disk, unix.MNT_DETACH)) })
}

// fill shrinks the disk of h to what is in use.
func (r *run) fill(h *host) {
	r.note("the disk of %s is full", h)
	r.await("a full disk", 10*time.Millisecond, func() bool { // the agent may write in between
		var s unix.Statfs_t
		r.must(unix.Statfs(h.file("disk"), &s))
		return h.remount(0, fmt.Sprint("nr_blocks=", s.Blocks-s.Bfree)) == nil
	})
	r.unwell = true
}

func (h *host) remount(flags uintptr, options string) error {
	return unix.Mount("", h.file("disk"), "", unix.MS_REMOUNT|flags, options)
}

func (r *run) repairDisks(hosts []*host) {
	for _, h := range hosts {
		r.note("the disk of %s is repaired", h)
		r.must(h.remount(0, diskSize))
		h.readOnly = false
	}
	r.unwell, r.trouble = false, ""
}

// fullDisk fills one disk or all, may cut the power of their hosts, and then lets the owner fail.
func fullDisk(r *run) {
	if r.pair() && r.rand.IntN(2) > 0 {
		r.restartBehind(r.bothWays())
	}
	hosts := []*host{r.target(anyHost)}
	if r.rand.IntN(2) > 0 {
		hosts = r.where((*host).answers)
	}
	for _, h := range hosts {
		r.fill(h)
	}
	r.mendNetwork()
	r.judge()

	if r.rand.IntN(2) > 0 {
		for _, h := range hosts {
			r.powerOff(h)
		}
		for _, h := range hosts {
			r.start(h)
		}
		r.judge()
	}

	r.failOwner()
	r.repairDisks(hosts)
}

// readOnlyBoot cuts the power of one half of a pair or of both, boots them with read-only disks, and then lets the owner fail.
func readOnlyBoot(r *run) {
	hosts := []*host{r.target(anyHost)}
	if r.rand.IntN(2) > 0 {
		hosts = r.where((*host).answers)
	}
	for _, h := range hosts {
		r.powerOff(h)
	}

	r.unwell, r.trouble = true, "a disk is read-only"
	for _, h := range hosts {
		r.note("the disk of %s is read-only", h)
		r.await("a read-only disk", 10*time.Millisecond, func() bool { return h.remount(unix.MS_RDONLY, "") == nil })
		h.readOnly = true
		r.start(h)
	}
	r.judge()

	r.failOwner()
	r.repairDisks(hosts)
}
