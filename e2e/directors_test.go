package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// event is a reason for the VIP to move.
type event string

const (
	hostLoss event = "host loss" // all links of the director are cut
	kill9    event = "kill -9"   // all its processes
	sigstop  event = "SIGSTOP"   // all its processes
	sigterm  event = "SIGTERM"
	transfer event = "transfer"  // the operator moves the VIP
	drain    event = "drain"     // the operator keeps the VIP away from the director
	diskHang event = "disk hang" // writes to the director's data directory block

	// The steps of a package upgrade: ipvs-ha turn drains the director, and systemd restarts its agent.
	upgrade event = "upgrade"

	// All directors are restarted in turn. strike returns when all are back, and heal does nothing.
	rollingRestart event = "rolling restart"
)

// tableFile returns a file with the lab's table.
func (l *lab) tableFile() string { return l.write("table.yaml", l.table) }

// start starts all directors with the lab's table, and waits until they are whole.
func (l *lab) start() {
	l.t.Helper()
	if l.keepalived != nil {
		l.keepalived.start()
		return
	}
	if l.inCloud {
		l.startInCloud()
		return
	}
	if l.vips != nil {
		l.table = tableOfVIPs(l.vips...)
	}
	l.startWith(l.table)
}

// startWith does the same with another table, and returns the leader.
func (l *lab) startWith(table string) *node {
	l.t.Helper()
	if l.routing != nil {
		l.startRouting()
	}
	l.startAll()
	if l.nodes[0].keys["cluster.profile"] == "rack" {
		l.awaitPunctualStart()
	}
	l.mustTake(table + l.groupKeys)
	l.awaitWhole()
	l.awaitTranslated() // without sourceNAT, there are no such services
	return l.awaitLeader()
}

// startEarly starts the formation lateDirector with a table, but not d2.
func (l *lab) startEarly(table string) {
	l.t.Helper()
	l.part(l.others(l.node("d2"))...).startAll()
	l.applyOn(l.node("d1"), table+l.groupKeys)
}

// mustTake applies a table in place of whatever was there, and waits until all nodes have it.
func (l *lab) mustTake(table string) {
	l.t.Helper()
	l.applyOn(nil, table, "--wait", "all", "--allow-deletes", "1000")
}

// applyOn applies a table on n, or on the leader if n is nil. A new cluster may change its leader at first.
func (l *lab) applyOn(n *node, table string, flags ...string) {
	l.t.Helper()
	l.await("table", func() error {
		asked := n
		if asked == nil {
			asked = l.awaitLeader()
		}
		out, code := asked.haInput(table, append([]string{"apply", "-f", "-"}, flags...)...)
		return unless(code == 0, "exit status %d: %s", code, out)
	})
}

// owner returns the director that owns the VIP according to the directors themselves, or nil. If there are two
// owners, it returns one of them.
func (l *lab) owner() *node {
	if l.keepalived != nil {
		return l.keepalived.owner()
	}
	for _, n := range l.nodes {
		if n.cmd == nil {
			continue
		}
		if s, err := n.status(); err == nil && s.Leader != "" {
			return l.node(s.Leader)
		}
	}
	return nil
}

// strike applies the event to a director. It may return before the event takes effect.
func (l *lab) strike(what event, n *node) {
	l.t.Helper()
	if l.keepalived != nil {
		l.keepalived.strike(what, n)
		return
	}
	switch what {
	case hostLoss:
		l.net().Cable(n.ns, false)
	case kill9:
		n.kill(syscall.SIGKILL)
	case sigstop:
		_ = n.cmd.Process.Signal(syscall.SIGSTOP)
	case sigterm:
		n.kill(syscall.SIGTERM)
	case transfer:
		n.mustHA("transfer")
	case drain:
		n.mustHA("drain", n.name)
	case upgrade:
		l.strike(drain, n)
		l.strike(sigterm, n)
		l.run("ip", "netns", "exec", n.ns, os.Getenv("IPVS_HA_BIN"), "release", "--config", n.dir+".yaml")
	case rollingRestart:
		for _, n := range l.nodes {
			n.kill(syscall.SIGTERM)
			n.start()
			l.awaitWhole()
			l.awaitEligible(n, "")
		}
	case diskHang:
		n.disk("--freeze")
		// Without a disk, a director keeps working from memory, but cannot commit a change.
		weight := fmt.Sprint(2 + time.Now().UnixNano()%1000)
		change := exec.Command(os.Getenv("IPVS_HA_BIN"), "destination", "set", "tcp://10.9.0.100:80", "10.9.0.21:80",
			"--weight", weight, "--wait", "none", "--api", "unix://"+l.others(n)[0].socket)
		must(l.t, change.Start())
		go func() { _ = change.Wait() }() // the write may fail
	}
}

// heal undoes the effect of strike.
func (l *lab) heal(what event, n *node) {
	l.t.Helper()
	if l.keepalived != nil {
		l.keepalived.heal(what, n)
		return
	}
	switch what {
	case hostLoss:
		l.net().Cable(n.ns, true)
	case kill9, sigterm:
		n.start()
	case sigstop:
		_ = n.cmd.Process.Signal(syscall.SIGCONT)
	case drain:
		n.mustHA("undrain", n.name)
	case upgrade:
		n.start()
		l.awaitLeader().mustHA("undrain", n.name)
	case diskHang:
		n.disk("--unfreeze")
		l.await("exit of "+n.name, func() error {
			return unless(n.ended(), "it is still running")
		})
		n.kill(syscall.SIGKILL)
		n.start() // as systemd does
	}
}

// awaitWhole waits until the directors serve, and each of the others is ready to take over.
func (l *lab) awaitWhole() {
	l.t.Helper()
	switch {
	case l.keepalived != nil:
		l.keepalived.awaitWhole()
	case l.routing != nil:
		l.awaitAnycast(l.directors...)
	case l.groupKeys != "":
		l.awaitOwners(groupNames...)
	case l.programs != nil:
		l.awaitOwners(api.DefaultGroup)
	case l.formation == aPair || l.formation == barePair:
		l.awaitOneOwner()
		l.awaitPaired()
	default:
		l.awaitOneOwner()
	}
}

// awaitOneOwner waits until all nodes vote and have the table, and the leader has the VIPs.
func (l *lab) awaitOneOwner() {
	l.t.Helper()
	l.await("whole cluster", func() error {
		owner := l.owner()
		if owner == nil {
			return errors.New("no leader")
		}
		s, err := owner.status()
		if err != nil {
			return err
		}
		if len(s.Nodes) != len(l.nodes) {
			return fmt.Errorf("%d nodes", len(s.Nodes))
		}
		for _, n := range s.Nodes {
			leads := n.Name == s.Leader
			switch {
			case !n.Voter || n.AppliedRevision != s.Revision:
				return fmt.Errorf("%s is no voter or has another table than revision %d: %+v", n.Name, s.Revision, n)
			case leads != (len(n.VIPs) > 0):
				return fmt.Errorf("%s leads: %t; it has the VIPs %v", n.Name, leads, n.VIPs)
			case !l.vipOnly && (len(n.SyncDaemons) != 1 || leads != (n.SyncDaemons[0].State == ipvs.Master)):
				return fmt.Errorf("%s leads: %t; daemons %v", n.Name, leads, n.SyncDaemons)
			}
		}
		return nil
	})
}

// mounting serializes mounts of files. mount searches for a free loop device and then uses it, so
// concurrent mounts may choose the same one.
var mounting sync.Mutex

// ownDisk creates a separate file system for the node's files.
func (n *node) ownDisk() {
	n.lab.t.Helper()
	image, kind := n.dir+".img", ""
	if native { // the guest's mke2fs makes only ext2
		kind = "-t ext4"
	}

	mounting.Lock()
	defer mounting.Unlock()
	n.lab.run("sh", "-c", fmt.Sprintf(
		"truncate -s 64M %[1]s && mke2fs -F -i 131072 %[3]s %[1]s && mkdir -p %[2]s && mount -t ext4 -o loop %[1]s %[2]s", image, n.dir, kind))
	n.lab.t.Cleanup(func() {
		n.kill(syscall.SIGKILL)
		n.lab.run("umount", "-l", n.dir)
	})
}

// awaitPunctualStart restarts, as systemd does, each new agent that refuses a short lease because a timer was late.
func (l *lab) awaitPunctualStart() {
	l.t.Helper()
	l.await("agents that accept the profile", func() (err error) {
		for _, n := range l.nodes {
			if n.ended() && strings.HasSuffix(fileText(l.t, n.dir+".log"), "use a slower profile on all nodes") {
				n.kill(syscall.SIGKILL)
				n.start()
			}
			if s, failed := n.status(); failed != nil || s.Leader == "" {
				err = fmt.Errorf("%s knows no leader: %v", n.name, failed)
			}
		}
		return err
	})
}

const diskFailed = 6 // exit status of the agent

// disk blocks or unblocks all writes to the node's file system.
func (n *node) disk(freeze string) {
	n.lab.t.Helper()
	n.lab.run("fsfreeze", freeze, n.dir)
}

// revive restarts the agent if it has exited because its disk was blocked for too long, as systemd
// does. It may exit a moment after the disk works again.
func (n *node) revive() {
	n.lab.t.Helper()
	if n.cmd == nil || !n.ended() {
		return
	}
	cmd := n.cmd
	n.kill(syscall.SIGKILL)
	if code := cmd.ProcessState.ExitCode(); code != diskFailed {
		n.lab.logs()
		n.lab.t.Fatalf("%s has ended with status %d", n.name, code)
	}
	n.start()
}

// ended reports whether the agent's process has exited. kill must still be called.
func (n *node) ended() bool {
	var info unix.Siginfo
	err := unix.Waitid(unix.P_PID, n.cmd.Process.Pid, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
	return err == nil && info.Signo == int32(unix.SIGCHLD)
}
