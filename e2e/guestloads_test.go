package e2e_test

// These loads affect the whole machine or need ip_vs, and so run only in the guest.

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// confine gives each director a cgroup, which stands for the resources of its host.
func confine(o *lab) {
	o.t.Helper()
	root := filepath.Join(o.dir, "cgroup")
	o.run("sh", "-ec", fmt.Sprintf("mkdir %[1]s; mount -t cgroup2 none %[1]s; echo +cpu +memory +io >%[1]s/cgroup.subtree_control", root))
	o.t.Cleanup(func() { o.run("umount", "-l", root) })
	for _, n := range o.nodes {
		path := filepath.Join(root, n.ns)
		err := os.Mkdir(path, 0o755)
		if err == nil {
			n.cgroup, err = os.Open(path)
		}
		must(o.t, err)
		o.t.Cleanup(func() { _ = n.cgroup.Close() })
	}
}

// limit writes a file of the node's cgroup.
func (n *node) limit(file, value string) {
	n.lab.t.Helper()
	must(n.lab.t, os.WriteFile(filepath.Join(n.cgroup.Name(), file), []byte(value), 0))
}

// counted returns a counter of the node's cgroup.
func (n *node) counted(file, key string) (count int) {
	n.lab.t.Helper()
	_, rest, _ := strings.Cut("\n"+fileText(n.lab.t, filepath.Join(n.cgroup.Name(), file)), "\n"+key+" ")
	if _, err := fmt.Sscan(rest, &count); err != nil {
		n.lab.t.Fatalf("%s in %s: %v", key, file, err)
	}
	return count
}

// neighbour starts a shell script on the node's host and in its cgroup, with the ordinary priority.
func (n *node) neighbour(script string) *node {
	other := &node{lab: n.lab, name: "neighbour of " + n.name, ns: n.ns, cgroup: n.cgroup, cmd: exec.Command("sh", "-c", script)}
	other.run()
	n.lab.t.Cleanup(other.cleanup)
	return other
}

func confineWithoutPriority(o *lab) {
	confine(o)
	for _, n := range o.nodes {
		n.nice = 0
	}
}

// throttle lets each director share a tenth of a processor with eight busy loops, for 12 s.
func throttle(o *lab) {
	for _, n := range o.nodes {
		n.limit("cpu.max", "10000 100000")
		defer n.limit("cpu.max", "max")
		// The loops are subshells, and end when the file is gone.
		n.neighbour(fmt.Sprintf(": >%[1]s; for i in 1 2 3 4 5 6 7 8; do while [ -e %[1]s ]; do :; done & done; wait", n.dir+".busy"))
		defer os.Remove(n.dir + ".busy")
	}
	time.Sleep(12 * time.Second)
	if o.active.counted("cpu.stat", "nr_throttled") == 0 {
		o.t.Error("the quota was never used up")
	}
}

func ownDisks(o *lab) {
	for _, n := range o.nodes {
		n.ownDisk()
	}
}

// freezeDisks blocks the writes of all directors for 5 s, while an operator makes changes.
func freezeDisks(o *lab) {
	for _, n := range o.nodes {
		n.disk("--freeze")
	}
	for frozen := o.lasting(5 * time.Second); frozen.Err() == nil; time.Sleep(500 * time.Millisecond) {
		if o.formation != keepalivedPair {
			preference := rand.IntN(50)
			_, _ = o.active.client().Configure(frozen, o.others(o.active)[0].name, api.MemberSettings{Preference: &preference})
		}
	}
	for _, n := range o.nodes {
		n.disk("--unfreeze")
	}
	time.Sleep(2 * time.Second) // RestartSec of the systemd unit
	for _, n := range o.nodes {
		n.revive()
	}
}

// installOnDisks lets each director run its program from its own disk. The guest's other files cannot leave the memory.
func installOnDisks(o *lab) {
	confine(o)
	ownDisks(o)
	for _, n := range o.nodes {
		original := n.binary()
		if o.formation == keepalivedPair {
			original = keepalivedPath(o.t)
		}
		n.program = filepath.Join(n.dir, "program")
		n.copyOf = original
		o.run("cp", original, n.program)
	}
	// A page counts for the cgroup that reads it first.
	o.run("sh", "-c", "sync && echo 1 >/proc/sys/vm/drop_caches")
}

// exhaustMemory lets a process on each director take all memory until the kernel kills it, three times. The kernel first
// drops all pages that it can read again, and each disk makes 100 reads a second.
func exhaustMemory(o *lab) {
	const times = 3
	for _, n := range o.nodes {
		var disk unix.Stat_t
		must(o.t, unix.Stat(n.dir, &disk))
		n.limit("io.max", fmt.Sprintf("%d:%d riops=100", unix.Major(disk.Dev), unix.Minor(disk.Dev)))
		n.limit("memory.max", "128M")
	}
	for range times {
		var leaks []*node
		for _, n := range o.nodes {
			leaks = append(leaks, n.neighbour("echo 1000 >/proc/self/oom_score_adj; exec dd if=/dev/zero of=/dev/null bs=256M count=1"))
		}
		for _, leak := range leaks {
			_ = leak.awaitExit()
		}
		time.Sleep(4 * time.Second)
	}
	for _, n := range o.nodes {
		if kills := n.counted("memory.events", "oom_kill"); kills < times {
			o.t.Errorf("%s ran out of memory %d times, want %d", n.name, kills, times)
		}
		o.t.Logf("%s has read %d pages again", n.name, n.counted("memory.stat", "workingset_refault_file"))
	}
}

// addFloodExit adds the interface by which the packets of floodService leave.
func addFloodExit(o *lab) {
	for _, n := range o.nodes {
		n.addExit()
	}
	if k := o.keepalived; k != nil {
		k.vipOnly = false
		k.services = "virtual_server 10.9.0.100 81 {\n\tlb_algo rr\n\tlb_kind DR\n\tprotocol TCP\n\treal_server 10.10.0.21 81 {\n\t}\n}\n"
	}
}

func applyFloodTable(o *lab) {
	if o.formation != keepalivedPair {
		o.active.mustApply(floodTable, "apply", "-f", "-", "--wait", "all")
		time.Sleep(5 * time.Second) // sync finds its paths
		o.awaitActive()
	}
}

// flood opens 20,000 connections a second through the serving director for 5 s, or as many as the processor allows.
func flood(o *lab) {
	senders := map[*node]*sender{}
	for _, n := range o.nodes {
		senders[n] = o.newSender(n)
	}
	first := o.active
	sent := atRate(o.lasting(5*time.Second), 20_000, func(i int) { senders[o.serving()].segments(i, tcpSYN, tcpACK) })
	has := established(o.t, first.kernel(), floodService)
	if o.t.Logf("%s has %d of %d connections", first.name, has, sent); has == 0 {
		o.t.Error("the flood has not reached IPVS")
	}
}
