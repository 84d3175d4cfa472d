package syncd

import (
	"os"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Dropped returns the number of messages for which the socket of a backup daemon had no room, since the
// daemon started.
func Dropped(backup ipvs.Daemon) (uint64, error) {
	sockets, err := readSockets(backup)
	var sum uint64
	for _, s := range sockets {
		if s.drops > 0 && !own(s) {
			sum += s.drops
		}
	}
	return sum, err
}

// own reports whether s belongs to this process. The agent's sockets receive the same messages as the
// daemon, and drop those that they do not need.
func own(s socket) bool {
	files, _ := os.ReadDir("/proc/self/fd")
	for _, f := range files {
		if target, err := os.Readlink("/proc/self/fd/" + f.Name()); err == nil && target == "socket:["+s.inode+"]" {
			return true
		}
	}
	return false
}
