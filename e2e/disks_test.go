package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// smallDisks gives each node a file system that an emulated processor fills quickly.
var smallDisks = feature{name: "smallDisks", stage: equipping, build: onNodes(func(n *node) {
	must(n.lab.t, os.MkdirAll(n.dir, 0o700))
	must(n.lab.t, unix.Mount("disk", n.dir, "tmpfs", 0, "size=8m,nr_inodes=128"))
	n.lab.t.Cleanup(func() {
		n.kill(syscall.SIGKILL)
		must(n.lab.t, unix.Unmount(n.dir, unix.MNT_DETACH))
	})
})}

func (n *node) runaway() string { return filepath.Join(n.dir, "runaway") }

// keepFull lets a writer take each block and each inode that is free on the node's disk, now or later.
func (n *node) keepFull() (stop func()) {
	t, dir := n.lab.t, n.runaway()
	t.Helper()
	must(t, os.MkdirAll(dir, 0o700))
	log, err := os.OpenFile(filepath.Join(dir, "log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	must(t, err)

	files := 0
	take := func() (err error) {
		for ; os.WriteFile(filepath.Join(dir, strconv.Itoa(files)), nil, 0o600) == nil; files++ {
		}
		for _, size := range []int{1 << 20, 1 << 10} {
			for block := make([]byte, size); err == nil; {
				_, err = log.Write(block)
			}
			if errors.Is(err, syscall.ENOSPC) {
				err = nil
			}
		}
		return err
	}
	must(t, take())
	_ = log.Sync() // gives back what was only set aside, and may fail for lack of room
	must(t, take())

	done := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(50 * time.Millisecond):
				_ = take()
			}
		}
	})
	stop = sync.OnceFunc(func() { close(done); writer.Wait(); log.Close() })
	t.Cleanup(stop)
	return stop
}

// cutPower makes the node's disk lose what it has not stored yet. It works again after mountAgain.
func (n *node) cutPower() {
	const shutdown, withoutJournal = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_NOLOGFLUSH
	n.lab.t.Helper()
	dir, err := os.Open(n.dir)
	must(n.lab.t, err)
	defer dir.Close()
	must(n.lab.t, unix.IoctlSetPointerInt(int(dir.Fd()), shutdown, withoutJournal))
}

func (n *node) mountAgain() {
	n.lab.t.Helper()
	mounting.Lock()
	defer mounting.Unlock()
	n.lab.run("umount", "-l", n.dir) // a child of another test may have a file of it for a moment
	n.lab.run("cp", "--sparse=always", n.dir+".img", n.dir+".next")
	n.lab.run("mount", "-o", "loop", n.dir+".next", n.dir)
}

// remount changes the options of the node's disk. After "abort" it is read-only for good, as after an I/O error.
func (n *node) remount(option string) {
	n.lab.t.Helper()
	n.lab.run("mount", "-o", "remount,"+option, n.dir)
}

// rebootAll ends all agents at once, calls meanwhile for each host, and starts them again.
func (l *lab) rebootAll(signal syscall.Signal, meanwhile func(*node)) {
	l.t.Helper()
	for _, n := range l.nodes {
		n.kill(signal)
	}
	for _, n := range l.nodes {
		meanwhile(n)
		l.runIn(n.ns, n.binary(), "release", "--config", n.dir+".yaml") // leaves the kernel as after a boot
	}
	l.startAll()
}

// useUpReserve makes large changes through n until they are refused for lack of room.
func (l *lab) useUpReserve(n *node) {
	l.t.Helper()
	for round := range 200 {
		var checks strings.Builder
		for i := range 200 {
			fmt.Fprintf(&checks, "c%d: {http: {path: /%d-%s}}, ", i, round, strings.Repeat("x", 560))
		}
		table := l.table + "checks: {" + checks.String() + "}\n"
		if out, code := n.haInput(table, "apply", "-f", "-", "--wait", "none"); code != 0 {
			if !strings.Contains(out, "cannot write to its data directory (no space left on device)") {
				l.t.Fatalf("exit status %d: %s", code, out)
			}
			return
		}
	}
	l.t.Fatal("the full disks take any number of changes")
}

// eachFormation runs a test on a pair and on three nodes, each with a disk of its own.
func eachFormation(t *testing.T, test func(l *lab, owner *node)) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	for name, nodes := range map[string]option{"pair": aPair, "three": allOf{threeNodes, routed}} {
		t.Run(name, func(t *testing.T) {
			alongside(t)
			l := newLab(t, nodes, echoedVIPs, separateDisks)
			owner, _ := l.startWatched()
			test(l, owner)
			l.checkOneOwner(time.Time{}, time.Now())
		})
	}
}

func TestFullDisks(t *testing.T) {
	eachFormation(t, func(l *lab, owner *node) {
		const added = "10.9.0.121"
		writers := map[*node]func(){}
		for _, n := range l.nodes {
			writers[n] = n.keepFull()
		}

		owner.mustHA("vip", "add", added)
		l.awaitEcho(l.near, added)
		l.table = tableOfVIPs(append(l.vips, added)...)
		l.useUpReserve(owner)
		l.awaitClients(l.near)

		l.rebootAll(syscall.SIGTERM, func(*node) {})
		l.awaitEcho(l.near, added)

		for _, n := range l.nodes {
			writers[n]()
			n.cutPower()
		}
		l.rebootAll(syscall.SIGKILL, func(n *node) { n.mountAgain(); writers[n] = n.keepFull() })
		l.awaitEcho(l.near, added)
		owner = l.awaitLeader()
		owner.awaitAnswer(1, "no space left on device", "vip", "add", "10.9.0.122")
		owner.awaitAnswer(1, "takes no changes", "status", "--check")
		owner.replies("get", 0, added)

		owner.kill(syscall.SIGKILL)
		l.runIn(owner.ns, owner.binary(), "release", "--config", owner.dir+".yaml")
		l.awaitEcho(l.near, added)
		owner.start()

		for n, stop := range writers {
			stop()
			must(l.t, os.RemoveAll(n.runaway()))
		}
		owner.awaitAnswer(0, "", "vip", "add", "10.9.0.122")
		owner.awaitAnswer(0, "", "status", "--check")
	})
}

func TestDisksTurnReadOnly(t *testing.T) {
	eachFormation(t, func(l *lab, owner *node) {
		since := time.Now()
		for _, n := range l.nodes {
			n.remount("abort")
		}

		owner.replies("vip add 10.9.0.121", 1, "cannot write to its data directory (read-only file system), so nothing was changed")
		for _, n := range l.nodes {
			l.awaitEligible(n, "read-only file system")
			n.replies("get", 0, pairVIP)
		}
		owner.replies("transfer", 1, "read-only file system")
		l.checkNoGap(owner, since)
	})
}

func TestOwnersDiskTurnsReadOnly(t *testing.T) {
	eachFormation(t, func(l *lab, owner *node) {
		owner.remount("abort")
		owner.replies("vip add 10.9.0.121", 1, "read-only file system")
		l.await("another owner", func() error {
			now := l.probe.owner()
			return unless(now != "" && now != owner.name, "%q has the VIP", now)
		})
		l.awaitClients(l.near)

		other := l.others(owner)[0]
		if owner.isHalf() {
			other.awaitAnswer(1, owner.name+" cannot write", "vip", "add", "10.9.0.121")
		} else {
			other.awaitAnswer(0, "", "vip", "add", "10.9.0.121")
		}
		for _, n := range []*node{owner, other} {
			n.awaitAnswer(1, "read-only", "status", "--check")
		}
	})
}

func TestPairBootsReadOnly(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	p, a, b := startPair(t, separateDisks)

	// The standby still takes over.
	b.kill(syscall.SIGTERM)
	b.remount("ro")
	b.start()
	for _, n := range p.nodes {
		n.awaitWords("status", b.name+" cannot write to its data directory (read-only file system)")
		out, _ := n.ha("status")
		if strings.Contains(out, "start the agent") || strings.Contains(out, "no table") {
			t.Errorf("status on %s: %s", n.name, out)
		}
		n.replies("get", 0, pairVIP)
	}
	p.awaitServing(a)
	a.kill(syscall.SIGKILL)
	p.awaitServing(b)

	p.rebootAll(syscall.SIGTERM, func(n *node) { n.remount("ro") })
	p.awaitClients(p.near, p.far)
	a.awaitAnswer(1, "read-only file system", "vip", "add", "10.9.0.121")

	for _, n := range p.nodes {
		n.remount("rw")
	}
	a.awaitAnswer(0, "", "vip", "add", "10.9.0.121")
	a.awaitAnswer(0, "", "status", "--check")
	p.checkOneOwner(time.Time{}, time.Now())
}

// TestServicesNeedNoDisk has an owner whose kernel gets the table, and loses a dead server, without any write.
func TestServicesNeedNoDisk(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Full)
	for name, nodes := range map[string]option{"pair": aPair, "three": threeNodes} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, nodes, owning(checkedTable), withProfile("wan"), checkedServers(pairVIP), smallDisks).begin()
			reboot := func(meanwhile func(*node)) (owner *node) {
				l.rebootAll(syscall.SIGTERM, func(n *node) { meanwhile(n); n.ipvsadm("-C") })
				l.come.awaitServed(l, time.Now())
				l.await("an owner", func() error {
					s, err := l.nodes[0].status()
					if err == nil && s.Owner(api.DefaultGroup) != nil {
						owner = l.node(s.Owner(api.DefaultGroup).Node)
					}
					return errors.Join(err, unless(owner != nil, "there is none"))
				})
				return owner
			}
			loseServer := func(owner *node) {
				l.awaitChecked(owner)
				killedServer.strike(l.servers[0].backend)
				l.awaitWeights(l.without(l.servers[0]), owner)
				killedServer.heal(l.servers[0].backend)
				l.awaitWeights(l.without(nil), owner)
			}

			var writers []func()
			owner := reboot(func(n *node) {
				must(t, os.Truncate(filepath.Join(n.dir, "raft.db"), 1<<20)) // as if changes had used up their part of the reserve
				writers = append(writers, n.keepFull())
			})
			owner.awaitAnswer(1, "no space left on device", "vip", "add", "10.9.0.121")
			loseServer(owner)

			if l.formation == aPair {
				for _, stop := range writers {
					stop()
				}
				loseServer(reboot(func(n *node) {
					must(t, os.Remove(filepath.Join(n.dir, "ownership"))) // as if the table were newer than the records
					must(t, os.Remove(filepath.Join(n.dir, "vips")))
					n.remount("ro")
				}))
			}
		})
	}
}
