package linearizability

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
)

// Each fault starts with a whole cluster, waits for evidence that it has struck, and then removes its cause.
type fault struct {
	name   string
	inject func(r *round, leader, a, b *node)
}

var faults = []fault{
	{"kill the leader", func(r *round, leader, a, _ *node) {
		leader.signal(syscall.SIGKILL)
		leader.awaitExit(-1)
		r.write(a)
		leader.start()
	}},
	{"kill all", func(r *round, _, _, _ *node) {
		for _, n := range r.nodes {
			n.signal(syscall.SIGKILL)
		}
		for _, n := range r.nodes {
			n.awaitExit(-1)
			n.start()
		}
	}},
	{"stop the leader", func(r *round, leader, a, b *node) {
		leader.signal(syscall.SIGSTOP)
		r.await("another leader", func() bool { return a.sees(a, leading) || a.sees(b, leading) })
		r.write(a)
		// The node wakes up with a read in its socket, and still believes that it leads.
		var reading sync.WaitGroup
		defer reading.Wait()
		reading.Go(func() { r.try(leader, request{verb: read}) })
		time.Sleep(beat)
		leader.signal(syscall.SIGCONT)
	}},
	{"stop both followers", func(r *round, leader, a, b *node) {
		a.signal(syscall.SIGSTOP)
		b.signal(syscall.SIGSTOP)
		r.await("a refused write", func() bool { return r.try(leader, request{verb: edit, id: r.clients.newID()}).outcome == refused })
		a.signal(syscall.SIGCONT)
		b.signal(syscall.SIGCONT)
	}},
	{"cut off the leader", func(r *round, leader, a, _ *node) { r.cutOff(leader, a) }},
	{"cut off a follower", func(r *round, leader, a, _ *node) { r.cutOff(a, leader) }},
	{"cut between the leader and a follower", func(r *round, leader, a, b *node) {
		r.isolate("on", leader, a)
		r.await("the leader to miss its follower", func() bool { return leader.sees(a, unreachable) })
		r.write(b)
		r.isolate("off", leader, a)
	}},
	{"transfer to each node", func(r *round, leader, a, b *node) { r.transfer(a, b, leader) }},
	{"fill all disks, and kill all", fillAndKill},
	{"boot the leader read-only", func(r *round, leader, a, _ *node) {
		kill(leader)
		leader.remount(syscall.MS_RDONLY)
		leader.start()
		r.write(a)
		r.await(leader.name+" to tell of its disk", func() bool {
			status, err := leader.api.Status(r.t.Context())
			return err == nil && strings.Contains(fmt.Sprint(status.Faults), "read-only file system")
		})
		r.try(leader, request{verb: read})
		r.try(leader, request{verb: edit, id: r.clients.newID()})
		leader.remount(0)
	}},
}

// fillAndKill makes all nodes start, elect a leader and commit changes with nothing but their reserves.
func fillAndKill(r *round, leader, _, _ *node) {
	for _, n := range r.nodes {
		if err := os.WriteFile(filepath.Join(n.disk, "ballast"), make([]byte, diskSize), 0o600); !errors.Is(err, syscall.ENOSPC) {
			r.t.Fatalf("the disk is not full: %v", err)
		}
	}

	kill(r.nodes...)
	for _, n := range r.nodes {
		n.start()
	}
	r.write(leader)

	for _, n := range r.nodes {
		must(r.t, os.Remove(filepath.Join(n.disk, "ballast")))
	}
}

func (n *node) remount(flags uintptr) {
	n.t.Helper()
	must(n.t, syscall.Mount("", n.disk, "", syscall.MS_REMOUNT|flags, ""))
}

// cutOff disconnects n, and reads from it when it has certainly missed a write.
func (r *round) cutOff(n, other *node) {
	n.changePort(netlink.LinkSetNoMaster)
	revision := r.write(other)
	r.try(n, request{verb: read})
	if got := r.insist(n, request{verb: staleRead}).revision; got >= revision {
		r.t.Fatalf("%s has revision %d, although it was cut off before revision %d", n.name, got, revision)
	}
	n.changePort(func(port netlink.Link) error {
		return netlink.LinkSetMaster(port, &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: segment}})
	})
}

// isolate switches on or off that these nodes do not reach each other.
func (r *round) isolate(state string, nodes ...*node) {
	for _, n := range nodes {
		n.changePort(func(port netlink.Link) error { return netlink.LinkSetIsolated(port, state == "on") })
	}
}

// transfer asks the first node to make each one the leader.
func (r *round) transfer(nodes ...*node) {
	for _, n := range nodes {
		refusal := ""
		r.await("a transfer to "+n.name, func() bool {
			err := nodes[0].api.Transfer(r.t.Context(), n.name)
			if err != nil && err.Error() != refusal {
				refusal = err.Error()
				r.t.Log(refusal)
			}
			return err == nil && n.sees(n, leading)
		})
		r.write(n)
		r.clients.awaitBeat(r.dice)
	}
}
