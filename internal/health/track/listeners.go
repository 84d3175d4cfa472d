package track

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Listener is an address at which a tracked process or unit waits for clients.
type Listener struct {
	// A wildcard stands only for its own family, so a socket for both families is two Listeners.
	Address netip.AddrPort
	UDP     bool
	// Program is the object's Process or Unit.
	Program string
	Groups  ipvs.GroupNames
}

// Listeners asks the kernel where the tracked processes and units listen. It leaves out each socket that may
// be another program's. A call may read all of /proc.
func (t *Tracker) Listeners() (list []Listener) {
	t.mu.Lock()
	entries := t.entries
	t.mu.Unlock()
	for _, e := range entries {
		t.mu.Lock()
		at := e.place
		t.mu.Unlock()
		sockets, _ := e.sockets(at)
		for _, s := range sockets {
			for _, address := range addressesOf(s) {
				list = append(list, Listener{address, s.Protocol == unix.IPPROTO_UDP, cmp.Or(e.Process, e.Unit), e.Groups})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b Listener) int { return a.Address.Compare(b.Address) })
	return slices.Compact(list)
}

func addressesOf(s host.Socket) []netip.AddrPort {
	if s.DualStack && s.Local.Addr() == netip.IPv6Unspecified() {
		return []netip.AddrPort{netip.AddrPortFrom(netip.IPv4Unspecified(), s.Local.Port()), s.Local}
	}
	return []netip.AddrPort{s.Local}
}

// A place says where a program runs: it has the id of a process, or the cgroup of a unit, or neither.
type place struct {
	pid    int
	cgroup string
}

// placed is a looker that knows where its last look found the program.
type placed interface{ place() place }

func (p *process) place() place { return place{pid: p.pid} }
func (u *unit) place() place    { return place{cgroup: u.cgroup} }

// sockets returns the listening sockets of o's program, and whether they can be told from those of others.
// That normally takes Linux 5.8 and a cgroup v2 of the program's own. The ports that Docker publishes are not found.
func (o Object) sockets(at place) (list []host.Socket, known bool) {
	if at == (place{}) || !o.program() {
		return nil, false
	}
	cgroup := at.ownCgroup()
	if cgroup == 0 && len(openFiles(at.pid)) == 0 {
		return nil, false
	}
	list, err := host.Listening()
	if cgroup != 0 {
		return slices.DeleteFunc(list, func(s host.Socket) bool { return s.Cgroup != cgroup }), err == nil
	}
	p, _ := newProcess(o, nil)
	pids, _ := p.all() // a master may leave the sockets to its workers
	open := openFiles(pids...)
	return slices.DeleteFunc(list, func(s host.Socket) bool { return !open[fmt.Sprintf("socket:[%d]", s.Inode)] }), err == nil
}

// cgroupMounts are the places where systemd mounts the cgroup v2 hierarchy.
var cgroupMounts = []string{"/sys/fs/cgroup/unified", "/sys/fs/cgroup"}

// ownCgroup returns the id of the program's cgroup, or 0 if it is shared: with this process, with a login session, or
// with an older process, such as a supervisor. Younger ones are the program's helpers, such as a unit's ExecStop.
func (at place) ownCgroup() uint64 {
	path := at.cgroup
	if at.pid != 0 {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", at.pid))
		_, path, _ = strings.Cut("\n"+strings.TrimSpace(string(text)), "\n0::")
	}
	if len(path) <= 1 || strings.HasPrefix(path, "/..") || strings.Contains(path, "/session-") {
		return 0
	}
	_, born, _ := stat(at.pid)
	stranger := func(member string) bool {
		pid, _ := strconv.Atoi(member)
		_, started, alive := stat(pid)
		return pid == os.Getpid() || alive && started < born
	}
	for _, mount := range cgroupMounts {
		var directory unix.Stat_t
		text, err := os.ReadFile(mount + path + "/cgroup.procs")
		if err == nil && !slices.ContainsFunc(strings.Fields(string(text)), stranger) && unix.Stat(mount+path, &directory) == nil {
			return directory.Ino
		}
	}
	return 0
}

// maxFiles is the number of descriptors that are read of one process. Programs open their listeners early.
const maxFiles = 256

// openFiles returns the names of the files that these processes have open, other than this one. It usually takes root.
func openFiles(pids ...int) map[string]bool {
	open := map[string]bool{}
	for _, pid := range pids {
		directory, err := os.Open(fmt.Sprintf("/proc/%d/fd", pid))
		if err != nil {
			continue
		}
		names, _ := directory.Readdirnames(maxFiles)
		directory.Close()
		for _, name := range names {
			if target, err := os.Readlink(directory.Name() + "/" + name); err == nil && pid != os.Getpid() {
				open[target] = true
			}
		}
	}
	return open
}
