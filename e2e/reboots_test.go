package e2e_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestReadmePairReboots patches a pair with --changes-alone as docs/routine.md says, while a script makes changes and a
// client connects. Run it with: make install-test RUN=TestReadmePairReboots
func TestReadmePairReboots(t *testing.T) {
	files := testenv.Given(t, "IPVS_HA_PACKAGES", "make install-test")
	l := newLab(t, named("d1", "d2"), routed)
	l.mountCgroups()
	l.onEach(func(n *node) {
		n.boot(files)
		n.sh("apt-get install -y /ipvs-ha_1_amd64.deb")
	})
	l.realServer("r1", "10.9.0.21", "10.9.0.100")
	l.realServer("r2", "10.9.0.22", "10.9.0.100")
	d1, d2 := l.nodes[0], l.nodes[1]
	d2.sh(regexp.MustCompile(`echo \S+ \| ipvs-ha setup .*--secret-file -`).FindString(d1.sh("ipvs-ha setup --yes --others 10.9.0.12 --pair --changes-alone")))
	l.onEach(func(n *node) { n.sh("systemctl enable --now ipvs-ha") })
	d1.awaitCommand("ipvs-ha status --check")
	d1.sh("ipvs-ha service add tcp://10.9.0.100:80 --name web --server 10.9.0.21,10.9.0.22 --checks tcp")
	d2.awaitCommand("ipvs-ha status --check")

	clients := l.newcomers(l.near, 50*time.Millisecond, netip.MustParseAddrPort("10.9.0.100:80"))
	began := clients.awaitServed(l, time.Now())
	script := &drainScript{lab: l}
	stop := script.start()
	defer stop()
	active := l.awaitLeader()
	for _, n := range append(l.others(active), active) {
		n.sh("ipvs-ha drain " + n.name + " -m patches")
		n.shutDown()
		script.awaitRounds(5)
		n.bootAgain(&script.mu)
		n.awaitCommand("systemctl is-active ipvs-ha")
		n.sh("ipvs-ha undrain " + n.name)
		n.awaitCommand("ipvs-ha status --check")
	}
	script.awaitRounds(2)
	stop()
	clients.close()

	if lost := clients.unserved(began, time.Now()); len(lost) > 0 {
		t.Errorf("%d requests have failed: %v", len(lost), lost)
	}
	t.Logf("%d requests; %d changes acknowledged, the slowest after %v", len(clients.all[clients.to[0]]), len(script.acknowledged), script.slowest)
	for _, n := range l.nodes {
		// Drains are not in the history. If one was lost, the next command changes nothing, and so leaves no event.
		record := n.sh("ipvs-ha history -o json && ipvs-ha events --limit 2000 -o json")
		for _, reason := range script.acknowledged {
			if !strings.Contains(record, `"`+reason+`"`) {
				t.Errorf("%s does not know %s", n.name, reason)
			}
		}
	}
	d2.awaitKernel(d1.ipvsadm("-Sn"))
}

// A drainScript changes a real server every second, through each running director in turn. It repeats no command.
type drainScript struct {
	lab          *lab
	acknowledged []string // the reasons of the commands that must have changed something
	doubt        bool     // a drain or undrain has failed, so the next one may change nothing
	slowest      time.Duration

	mu     sync.Mutex // for rounds, and the cmd of each node
	rounds int
}

func (s *drainScript) start() (stop func()) {
	ctx, cancel := context.WithCancel(s.lab.t.Context())
	var done sync.WaitGroup
	done.Go(func() {
		for i, tick := 0, time.Tick(time.Second); ctx.Err() == nil; i++ {
			for j, verb := range []string{"drain", "undrain"} {
				s.doubt = !s.run(i+j, "destination "+verb+" 10.9.0.21", fmt.Sprint(verb, "-", i), s.doubt)
			}
			s.run(i, fmt.Sprint("service set web --comment ", i), fmt.Sprint("comment-", i), false)
			s.mu.Lock()
			s.rounds++
			s.mu.Unlock()
			<-tick
		}
	})
	return func() { cancel(); done.Wait() }
}

// run reports whether the command has succeeded. It may fail only if its own agent stops meanwhile.
func (s *drainScript) run(turn int, command, reason string, mayDoNothing bool) bool {
	host := func(i int) *node {
		s.mu.Lock()
		defer s.mu.Unlock()
		return &node{name: s.lab.nodes[i%2].name, cmd: s.lab.nodes[i%2].cmd}
	}
	up := func(n *node) bool {
		_, err := n.try("systemctl is-active ipvs-ha")
		return err == nil
	}
	n := host(turn)
	if !up(n) {
		n = host(turn + 1)
	}
	began := time.Now()
	out, err := n.try("ipvs-ha " + command + " -m " + reason)
	s.slowest = max(s.slowest, time.Since(began))
	switch {
	case err != nil && up(n):
		s.lab.t.Errorf("%s on %s: %v\n%s", reason, n.name, err, out)
	case err != nil:
		s.lab.t.Logf("%s has raced with the stop of %s: %v\n%s", reason, n.name, err, out)
	case !mayDoNothing:
		s.acknowledged = append(s.acknowledged, reason)
	}
	return err == nil
}

func (s *drainScript) awaitRounds(more int) {
	rounds := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.rounds
	}
	want := rounds() + more
	s.lab.await("progress of the script", func() error { return unless(rounds() >= want, "round %d of %d", rounds(), want) })
}

// awaitCommand repeats a shell command in the node's system until it succeeds.
func (n *node) awaitCommand(command string) {
	n.lab.t.Helper()
	n.lab.await("success of "+command+" on "+n.name, func() error {
		out, err := n.try(command)
		return unless(err == nil, "%v: %s", err, out)
	})
}

// shutDown is the first half of a reboot. The host loses all that its kernel had, and stays off the network.
func (n *node) shutDown() {
	l, mac := n.lab, n.lab.net().MAC(n.ns, "eth0")
	_, _ = n.try("systemctl reboot") // the shutdown may kill the command
	_ = n.cmd.Wait()                 // a reboot ends a container with SIGHUP
	l.net().RemoveHost(n.ns)
	l.namespace(n.ns)
	l.net().Link(l.bridge, n.ns, "eth0", mac, n.address+"/24")
	l.defaultRoutes(n.ns, "10.9.0.1")
	l.net().Cable(n.ns, false)
}

// bootAgain starts the system that shutDown has ended. It holds mu while it replaces n.cmd.
func (n *node) bootAgain(mu sync.Locker) {
	n.lab.net().Cable(n.ns, true)
	group, err := os.MkdirTemp("/sys/fs/cgroup", n.ns) // the old one has controllers for its children, and so takes no process
	must(n.lab.t, err)
	n.cgroup, err = os.Open(group)
	must(n.lab.t, err)
	defer n.cgroup.Close()
	mu.Lock()
	defer mu.Unlock()
	n.cmd = &exec.Cmd{Path: n.cmd.Path, Dir: n.cmd.Dir, Env: n.cmd.Env, SysProcAttr: n.cmd.SysProcAttr}
	n.run()
	n.socket = fmt.Sprintf("/proc/%d/root/run/ipvs-ha/api.sock", n.cmd.Process.Pid)
}
