package e2e_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

const oracleVIP = "10.9.0.100"

// An oracle runs one keepalived.conf twice, on two networks with the same addresses: with keepalived, and
// with agents that have what the import prints.
type oracle struct {
	t                  *testing.T
	keepalived, agents *oracleSide
	lost               []bool
}

// An oracleSide is a network with the hosts lb1, which is 10.9.0.11 and has the highest priority, lb2, and so on.
type oracleSide struct {
	*lab
	program string
	hosts   []*oracleHost
}

// An oracleHost has its own name, network, processes, /run and /var/lib.
type oracleHost struct {
	*node
	notes string // of the import; only on the side of the agents

	mu      sync.Mutex
	scripts io.Writer // to the host's shell
	results *bufio.Reader
}

// oracleInstance returns a vrrp_instance with oracleVIP and further lines.
func oracleInstance(more string) string {
	return `vrrp_instance VI_1 {
	version 3
	advert_int 0.4
	interface eth0
	virtual_router_id 51
	priority {{priority}}
	unicast_src_ip {{self}}
	unicast_peer {
		{{peer}}
	}
	virtual_ipaddress {
		` + oracleVIP + `
	}
` + more + "\n}\n"
}

// newOracle creates the hosts, but starts nothing. In conf, {{self}} and {{peer}} are the hosts' addresses,
// and {{priority}} is 110 or 100. {{state}} is MASTER or BACKUP. {{other priority}} and {{other state}} are the peer's.
func newOracle(t *testing.T, conf string) *oracle {
	t.Helper()
	var files []string
	priorities, states := []string{"110", "100"}, []string{"MASTER", "BACKUP"}
	for i := range 2 {
		files = append(files, strings.NewReplacer(
			"{{self}}", oracleAddress(i), "{{priority}}", priorities[i], "{{state}}", states[i],
			"{{peer}}", oracleAddress(1-i), "{{other priority}}", priorities[1-i], "{{other state}}", states[1-i],
		).Replace(conf))
	}
	return newOracleOf(t, files)
}

func oracleAddress(host int) string { return fmt.Sprint("10.9.0.", 11+host) }

// newOracleOf creates a host on each side for each of up to four files.
func newOracleOf(t *testing.T, files []string) *oracle {
	t.Helper()
	side := func(program string) *oracleSide {
		s := &oracleSide{lab: newLab(t, named([]string{"lb1", "lb2", "lb3", "lb4"}[:len(files)]...)), program: program}
		for i, n := range s.nodes {
			h := newOracleHost(n)
			h.write("/run/keepalived.conf", files[i])
			s.hosts = append(s.hosts, h)
		}
		return s
	}
	return &oracle{t: t, keepalived: side("keepalived"), agents: side("ipvs-ha"), lost: make([]bool, len(files))}
}

// oracleInit is the first process of a host. It reaps orphans while its child runs a script for each line.
const oracleInit = `mount -t proc proc /proc && mount --bind "$1" /run && mkdir -p /var/lib && mount -t tmpfs lib /var/lib &&
echo "$2" >/proc/sys/kernel/hostname && cd / &&
(while read -r _; do sh /run/.script </dev/null >/run/.output 2>&1; echo $?; done)
exit`

func newOracleHost(n *node) *oracleHost {
	t := n.lab.t
	t.Helper()
	h := &oracleHost{node: n}
	must(t, os.MkdirAll(n.dir+"/ipvs-ha", 0o755))
	if err := os.Symlink(h.path("/run/log"), n.dir+".log"); err != nil { // for lab.logs
		t.Fatal(err)
	}
	n.nice = -15
	n.cmd = exec.Command("sh", "-c", oracleInit, "sh", n.dir, n.name)
	n.cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS, Unshareflags: syscall.CLONE_NEWNS}
	n.cmd.Stderr = os.Stderr
	scripts, err := n.cmd.StdinPipe()
	must(t, err)
	results, err := n.cmd.StdoutPipe()
	must(t, err)
	h.scripts, h.results = scripts, bufio.NewReader(results)
	n.run() // the node's cleanup kills it, and with it all processes of the host
	return h
}

// path returns the name by which the test reaches a file in the host's /run.
func (h *oracleHost) path(name string) string {
	return filepath.Join(h.dir, strings.TrimPrefix(name, "/run/"))
}

// write writes a file in /run. It is executable unless it is keepalived's configuration.
func (h *oracleHost) write(name, text string) {
	h.lab.t.Helper()
	mode := os.FileMode(0o755)
	if strings.HasSuffix(name, ".conf") {
		mode = 0o644
	}
	syscall.ForkLock.RLock() // a child of another test would keep the file open, and it could not be run
	err := os.WriteFile(h.path(name), []byte(text), mode)
	syscall.ForkLock.RUnlock()
	must(h.lab.t, err)
}

// read returns a file in /run, or "" if it is missing.
func (h *oracleHost) read(name string) string {
	text, _ := os.ReadFile(h.path(name))
	return string(text)
}

// try runs a shell script on the host, and returns its output. Processes that it starts with & stay.
func (h *oracleHost) try(script string) (string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	_ = os.Remove(h.path("/run/.output")) // a process of an earlier script may still write to it
	h.write("/run/.script", script)
	fmt.Fprintln(h.scripts)
	status, err := h.results.ReadString('\n')
	out := h.read("/run/.output")
	if err != nil || status != "0\n" {
		return out, fmt.Errorf("%s on %s: status %q, %v\n%s", script, h.name, strings.TrimSpace(status), err, out)
	}
	return out, nil
}

// sh is like try, but the script must succeed.
func (h *oracleHost) sh(script string) string {
	h.lab.t.Helper()
	out, err := h.try(script)
	must(h.lab.t, err)
	return out
}

// hasVIP reports whether the host has oracleVIP.
func (h *oracleHost) hasVIP() bool {
	h.lab.t.Helper()
	return h.has(oracleVIP)
}

// has reports whether the host has that IPv4 address.
func (h *oracleHost) has(address string) bool { return h.node.has("eth0", address) }

// stop stops keepalived or the agent as systemd would, and waits for its end.
func (h *oracleHost) stop() {
	h.lab.t.Helper()
	h.sh(`pid=$(cat /run/main.pid); kill $pid; while kill -0 $pid 2>/dev/null; do sleep 0.05; done`)
}

func (o *oracle) sides() []*oracleSide { return []*oracleSide{o.keepalived, o.agents} }

// both returns the host with that index of each side.
func (o *oracle) both(i int) []*oracleHost {
	return []*oracleHost{o.keepalived.hosts[i], o.agents.hosts[i]}
}

// all returns the hosts of both sides.
func (o *oracle) all() []*oracleHost { return slices.Concat(o.keepalived.hosts, o.agents.hosts) }

// on runs a script on the host with that index of each side.
func (o *oracle) on(i int, script string) {
	o.t.Helper()
	for _, h := range o.both(i) {
		h.sh(script)
	}
}

// start starts both sides, and returns when lb1 has the VIP on each.
func (o *oracle) start() {
	o.t.Helper()
	k, a := o.keepalived, o.agents
	k.hosts[0].startKeepalived()
	for _, h := range a.hosts {
		h.startAgent()
	}
	a.await("table", func() error {
		_, err := a.hosts[0].try(`"$IPVS_HA_BIN" apply --yes -f /run/table.yaml`)
		return err
	})
	k.await("VIP on lb1", func() error { return k.owns(0) })
	k.hosts[1].startKeepalived()
	k.await("lb2 as a backup", func() error {
		log := k.hosts[1].read("/run/log")
		return unless(strings.Contains(log, "Entering BACKUP STATE"), "its log:\n%s", log)
	})
	o.moveToFirst()
}

// moveToFirst returns when lb1 has the VIP on both sides. keepalived moves it there by itself.
func (o *oracle) moveToFirst() {
	o.t.Helper()
	o.agents.await("VIP on lb1", func() error {
		if o.agents.owns(0) == nil {
			return nil
		}
		out, _ := o.agents.hosts[0].try(`"$IPVS_HA_BIN" transfer lb1`)
		return fmt.Errorf("transfer: %s", out)
	})
	o.awaitOwner(0)
}

func (h *oracleHost) startKeepalived() {
	h.lab.t.Helper()
	h.sh(shellWord(keepalivedPath(h.lab.t)) + " --dont-fork --log-console --log-detail --use-file /run/keepalived.conf >>/run/log 2>&1 & echo $! >/run/main.pid")
}

// startAgent imports the host's keepalived.conf, and starts the checker and the agent. It only adds a timing
// that suits a busy machine.
func (h *oracleHost) startAgent() {
	h.lab.t.Helper()
	h.notes = h.sh(`"$IPVS_HA_BIN" import keepalived /run/keepalived.conf >/run/table.yaml`)
	own, _, _ := strings.Cut(h.sh(`"$IPVS_HA_BIN" import keepalived --config /run/keepalived.conf 2>/dev/null`), "\n---")
	var others []string
	for _, n := range h.lab.others(h.node) {
		others = append(others, n.address)
	}
	size := fmt.Sprint("expect: ", len(h.lab.nodes))
	if len(h.lab.nodes) == 2 {
		size = "pair: true" // as the note says for two machines
	}
	h.write("/run/config.yaml", strings.NewReplacer(
		"ADDRESS-OF-THIS-HOST", h.address, "ADDRESS-OF-THE-OTHER-HOST", strings.Join(others, ", "),
		"expect: 3", size+unhurried, "expect: 4", "expect: 4"+unhurried, "pair: true", "pair: true"+unhurried,
	).Replace(openly(own))+"\n"+h.config)
	h.sh(`"$IPVS_HA_BIN" agent --check --config /run/config.yaml || exit
[ -e /run/checker.pid ] || { "$IPVS_HA_BIN" checker --config /run/config.yaml >>/run/log 2>&1 & echo $! >/run/checker.pid; }
"$IPVS_HA_BIN" agent --config /run/config.yaml >>/run/log 2>&1 & echo $! >/run/main.pid`)
}

func shellWord(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// owns returns an error unless only the host with that index has the VIP.
func (s *oracleSide) owns(i int) error {
	has, other := s.hosts[i].hasVIP(), s.hosts[1-i].hasVIP()
	return unless(has && !other, "with %s, %s has the VIP: %t, %s has it: %t", s.program, s.hosts[i].name, has, s.hosts[1-i].name, other)
}

// awaitOwner waits until the host with that index has the VIP on both sides.
func (o *oracle) awaitOwner(i int) {
	o.t.Helper()
	for _, s := range o.sides() {
		s.await("VIP on "+s.hosts[i].name, func() error { return s.owns(i) })
	}
}

// stays fails the test if the VIP leaves the host with that index on a side within d.
func (o *oracle) stays(i int, d time.Duration) {
	o.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, s := range o.sides() {
			if err := s.owns(i); err != nil {
				s.logs()
				o.t.Fatal(err)
			}
		}
	}
}
