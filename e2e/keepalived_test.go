package e2e_test

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// keepalived is a pair of keepalived directors. k1 owns the VIP whenever it can, as by default in
// keepalived.
type keepalived struct {
	*lab
	advert string // advert_int in seconds; below 1 with version 3 of the protocol
	more   string // additional virtual addresses, one per line; an advertisement has room for only a few

	services string // see virtualServer

	tracked func(*node) string // the path of a file that holds 0 while the director may serve, if not nil
	// script is the command of a track_script that runs every 2 s, if not empty.
	script string
}

// keepalivedPath is the path of the program, from the environment. The comparison is skipped
// without it.
func keepalivedPath(t testing.TB) string {
	t.Helper()
	path := os.Getenv("IPVS_HA_KEEPALIVED")
	if path == "" {
		t.Fatal("IPVS_HA_KEEPALIVED does not name the keepalived binary")
	}
	return path
}

// addKeepalived makes the nodes a pair that owns 10.9.0.100 and balances its port 80 between
// 10.9.0.21 and .22 by direct routing.
func (l *lab) addKeepalived(advert string) *keepalived {
	l.t.Helper()
	k := &keepalived{lab: l, advert: advert}
	l.keepalived = k
	if !l.vipOnly {
		k.services = virtualServer("10.9.0.100", "rr", 6, "connect_timeout 3", "10.9.0.21", "10.9.0.22")
	}
	for _, n := range k.nodes {
		n.nice = -15
		must(l.t, os.MkdirAll(n.dir, 0o700))
		l.t.Cleanup(func() {
			k.signal(n, syscall.SIGCONT)
			k.signal(n, syscall.SIGKILL)
		})
	}
	return k
}

func (k keepalived) start() {
	k.t.Helper()
	for _, n := range k.nodes {
		k.configure(n, k.priority(n))
		k.launch(n)
		// If both start at the same time, both may keep the VIP.
		k.await("VIP on k1", func() error {
			return unless(k.has(k.nodes[0]), "it has none")
		})
	}
	k.awaitWhole()
}

func (k keepalived) priority(n *node) int {
	if k.tracked != nil { // the higher a backup's priority, the sooner it follows a master that resigns
		return 254 - slices.Index(k.nodes, n)
	}
	if n.name == "k1" {
		return 150
	}
	return 100
}

func (k keepalived) configure(n *node, priority int) {
	k.t.Helper()
	version := 3
	if seconds, err := strconv.ParseFloat(k.advert, 64); err == nil && seconds >= 1 {
		version = 2 // the default
	}
	daemon := "lvs_sync_daemon eth0 VI_1" // with the sync id 51, from virtual_router_id
	if k.vipOnly {
		daemon = ""
	}
	var script, track string
	if k.tracked != nil {
		script = fmt.Sprintf("track_file alive {\n\tfile %s\n\tweight 0\n}\n", k.tracked(n))
		track = "\ttrack_file {\n\t\talive\n\t}\n"
	}
	if k.script != "" {
		script += fmt.Sprintf("vrrp_script runs {\n\tscript %q\n\tinterval 2\n\tuser root\n}\n", k.script)
		track += "\ttrack_script {\n\t\truns\n\t}\n"
	}
	config := fmt.Sprintf(`global_defs {
	router_id %s
	vrrp_version %d
	%s
}
%svrrp_instance VI_1 {
	state BACKUP
	interface eth0
	virtual_router_id 51
	priority %d
	advert_int %s
	virtual_ipaddress {
		10.9.0.100/32
	}
	virtual_ipaddress_excluded {
%s	}
%s}
%s`, n.name, version, daemon, script, priority, k.advert, k.more, track, k.services)
	must(k.t, os.WriteFile(n.dir+"/keepalived.conf", []byte(config), 0o600))
}

// virtualServer returns the configuration of port 80 of a virtual address, which is balanced by direct
// routing between servers that are checked every delay seconds.
func virtualServer(vip, scheduler string, delay int, check string, servers ...string) string {
	config := fmt.Sprintf("virtual_server %s 80 {\n\tdelay_loop %d\n\tlb_algo %s\n\tlb_kind DR\n\tprotocol TCP\n", vip, delay, scheduler)
	for _, server := range servers {
		config += fmt.Sprintf("\treal_server %s 80 {\n\t\tweight 1\n\t\tTCP_CHECK {\n\t\t\t%s\n\t\t}\n\t}\n", server, check)
	}
	return config + "}\n"
}

// pidFiles returns the pid files of all processes of a director, that of the parent first.
func (n *node) pidFiles() []string {
	return []string{n.dir + "/keepalived.pid", n.dir + "/vrrp.pid", n.dir + "/checkers.pid", n.conntrackdPIDFile()}
}

func (n *node) conntrackdPIDFile() string { return n.dir + "/conntrackd.pid" }

func (k keepalived) launch(n *node) {
	k.t.Helper()
	for _, f := range n.pidFiles() {
		_ = os.Remove(f) // left over from killed processes
	}
	pids := n.pidFiles()
	n.cmd = exec.Command(cmp.Or(n.program, keepalivedPath(k.t)), "--dont-fork", "--log-console", "--log-detail", "--use-file", n.dir+"/keepalived.conf",
		"--pid", pids[0], "--vrrp_pid", pids[1], "--checkers_pid", pids[2])
	n.runLogged()
}

// signal sends a signal to all processes of a director, the parent last.
func (k keepalived) signal(n *node, signal syscall.Signal) {
	for _, f := range slices.Backward(n.pidFiles()) {
		text, err := os.ReadFile(f)
		if err != nil {
			continue
		}
		if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
			_ = syscall.Kill(pid, signal)
		}
	}
}

// crash kills all processes of a director, and lets none react to the death of another. A child
// that outlives the parent gets SIGTERM and stops cleanly, and the parent replaces a dead child.
func (k keepalived) crash(n *node) {
	k.t.Helper()
	had := k.has(n)
	_ = n.cmd.Process.Signal(syscall.SIGSTOP)
	k.signal(n, syscall.SIGKILL)
	n.kill(syscall.SIGKILL)
	if had && !k.has(n) {
		k.t.Fatalf("%s has removed its VIP, so it was not killed", n.name)
	}
}

func (k keepalived) owner() *node {
	for _, n := range k.nodes {
		if k.has(n) {
			return n
		}
	}
	return nil
}

func (k keepalived) has(n *node) bool {
	return strings.Contains(k.runIn(n.ns, "ip", "addr", "show", "eth0"), " 10.9.0.100/32")
}

func (k keepalived) strike(what event, n *node) {
	k.t.Helper()
	switch what {
	case hostLoss:
		k.net().Cable(n.ns, false)
	case kill9:
		k.crash(n)
	case sigstop:
		k.signal(n, syscall.SIGSTOP)
	case sigterm:
		n.kill(syscall.SIGTERM)
	case transfer, drain: // keepalived has the same command for both
		k.reprioritise(n, 50)
	case rollingRestart:
		for _, n := range k.nodes {
			n.kill(syscall.SIGTERM)
			k.launch(n)
			k.awaitWhole()
		}
	case diskHang:
		n.disk("--freeze")
	}
}

func (k keepalived) heal(what event, n *node) {
	k.t.Helper()
	switch what {
	case hostLoss:
		k.net().Cable(n.ns, true)
	case kill9, sigterm:
		k.launch(n)
	case sigstop:
		k.signal(n, syscall.SIGCONT)
	case transfer, drain:
		k.reprioritise(n, k.priority(n))
	case diskHang:
		n.disk("--unfreeze")
	}
}

func (k keepalived) reprioritise(n *node, priority int) {
	k.configure(n, priority)
	_ = n.cmd.Process.Signal(syscall.SIGHUP)
}

// awaitWhole waits until k1 owns the VIP, which it takes whenever it can.
func (k keepalived) awaitWhole() {
	k.t.Helper()
	k1, k2 := k.nodes[0], k.nodes[1]
	k.await("VIP on k1 alone", func() error {
		if !k.has(k1) || k.has(k2) {
			return fmt.Errorf("k1 has it: %t, k2 has it: %t", k.has(k1), k.has(k2))
		}
		return nil
	})
	if !k.vipOnly {
		k1.awaitDaemons("master")
		k2.awaitDaemons("backup")
	}
}
