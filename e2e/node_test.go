package e2e_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// node is a host with an agent.
type node struct {
	lab      *lab
	name     string
	address  string
	ns       string
	dir      string // data directory; the configuration and the log are next to it, with the suffixes .yaml and .log
	socket   string
	expect   int
	join     string            // addresses of cluster.join; empty = those of a lab of three
	keys     map[string]string // of the configuration, from the lab's options: "vip.fence" = "nft"
	cluster  string            // the test's own keys of "cluster", each after a comma
	noSync   bool              // the configuration has no key "sync"
	keyless  bool              // the configuration has no cluster.secret_file, unless the test or an option sets one
	config   string            // the test's own lines of the configuration
	imported string            // instead of role, expect, join, keys, cluster and config: what the import has printed
	nice     int               // negative: the agent has priority over the rest of the lab
	uid      uint32            // 0 = root
	witness  bool              // always true if the name starts with w
	program  string            // empty = that of the environment
	copyOf   string            // the file from which program was copied, if it was
	cgroup   *os.File          // in which its processes start; nil = that of the test
	env      []string          // added to the environment of its agent
	cmd      *exec.Cmd
}

// binary returns the node's ipvs-ha.
func (n *node) binary() string { return cmp.Or(n.program, os.Getenv("IPVS_HA_BIN")) }

// accepts returns an error if the agent refuses the configuration.
func (n *node) accepts() error {
	n.lab.t.Helper()
	n.configure()
	out, err := exec.Command(n.binary(), "agent", "--check", "--config", n.dir+".yaml").CombinedOutput()
	if err != nil {
		return fmt.Errorf("ipvs-ha agent --check: %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// start starts the agent.
func (n *node) start() {
	n.lab.t.Helper()
	n.configure()
	n.cmd = exec.Command(n.binary(), "agent", "--config", n.dir+".yaml")
	n.cmd.Env = append(os.Environ(), n.env...)
	if n.uid != 0 {
		n.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: n.uid, Gid: n.uid}}
	}
	n.runLogged()
}

// runLogged is run with the output appended to the node's log.
func (n *node) runLogged() {
	n.lab.t.Helper()
	log, err := os.OpenFile(n.dir+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(n.lab.t, err)
	defer log.Close()
	n.cmd.Stdout, n.cmd.Stderr = log, log
	n.run()
}

// run starts the node's command on its host.
func (n *node) run() {
	n.lab.t.Helper()
	if n.cgroup != nil {
		n.cmd.SysProcAttr = cmp.Or(n.cmd.SysProcAttr, &syscall.SysProcAttr{})
		n.cmd.SysProcAttr.UseCgroupFD, n.cmd.SysProcAttr.CgroupFD = true, int(n.cgroup.Fd())
	}
	n.lab.net().Do(n.ns, func() error { return netlab.StartNice(n.cmd, n.nice) })
}

// kill sends a signal to the agent, and waits until it has exited.
func (n *node) kill(signal syscall.Signal) {
	if n.cmd == nil {
		return
	}
	_ = n.cmd.Process.Signal(signal)
	_ = n.cmd.Wait()
	n.cmd = nil
}

// awaitExit waits until the agent exits without a signal.
func (n *node) awaitExit() error {
	n.lab.t.Helper()
	ended := make(chan error, 1)
	cmd := n.cmd
	go func() { ended <- cmd.Wait() }()
	select {
	case err := <-ended:
		n.cmd = nil
		return err
	case <-time.After(patience):
		_ = cmd.Process.Kill()
		<-ended
		n.cmd = nil
		n.lab.logs()
		n.lab.t.Fatalf("%s does not end", n.name)
		return nil
	}
}

// awaitAbsenceOf waits until n knows that it cannot reach gone. Before that, a change through n exits with 4.
func (n *node) awaitAbsenceOf(gone *node) {
	n.lab.t.Helper()
	n.lab.await(gone.name+" as unreachable on "+n.name, func() error {
		members, err := n.client().Members(n.lab.t.Context())
		return unless(slices.ContainsFunc(members, func(m api.Member) bool { return m.Name == gone.name && !m.Reachable }), "%v, %v", members, err)
	})
}

func (n *node) cleanup() { n.kill(syscall.SIGKILL) }

// wipe deletes the data directory of a stopped node.
func (n *node) wipe() {
	must(n.lab.t, os.RemoveAll(n.dir))
}

// ha runs ipvs-ha as a client of this node. It returns the output, including standard error, and
// the exit status.
func (n *node) ha(args ...string) (string, int) { return n.haInput("", args...) }

func (n *node) haInput(input string, args ...string) (string, int) {
	n.lab.t.Helper()
	cmd := exec.Command(os.Getenv("IPVS_HA_BIN"), append(args, "--api", "unix://"+n.socket)...)
	cmd.Stdin = strings.NewReader(input)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		n.lab.t.Fatalf("ipvs-ha %v: %v", args, err)
	}
	return out.String(), cmd.ProcessState.ExitCode()
}

// mustHA runs ipvs-ha as a client of this node, and fails the test unless it succeeds.
func (n *node) mustHA(args ...string) string {
	n.lab.t.Helper()
	return n.mustApply("", args...)
}

func (n *node) mustApply(input string, args ...string) string {
	n.lab.t.Helper()
	out, code := n.haInput(input, args...)
	if code != 0 {
		n.lab.logs()
		n.lab.t.Fatalf("ipvs-ha %s on %s: exit %d\n%s", strings.Join(args, " "), n.name, code, out)
	}
	return out
}

var nudgeAddress = regexp.MustCompile(` (127\.255\.255\.255|192\.0\.0\.8):9\b`)

// namesNudge reports whether output of ipvsadm has the internal service that makes the master daemon send promptly.
func namesNudge(text string) bool {
	return strings.Contains(text, ":9") && nudgeAddress.MatchString(text) // the pattern alone is slow in an emulator
}

// ipvsadm runs ipvsadm in the node's namespace. It leaves out the lines about that internal service.
func (n *node) ipvsadm(args ...string) string {
	n.lab.t.Helper()
	return strings.Join(slices.DeleteFunc(strings.SplitAfter(n.lab.runIn(n.ns, "ipvsadm", args...), "\n"), namesNudge), "")
}

// awaitKernel waits until the node's kernel has the table want.
func (n *node) awaitKernel(want string) {
	n.lab.t.Helper()
	n.lab.await("table in "+n.name+"'s kernel", func() error {
		got := n.ipvsadm("-Sn")
		return unless(got == want, "got\n%swant\n%s", got, want)
	})
}

// awaitDaemons waits until exactly these sync daemons run on the node.
func (n *node) awaitDaemons(want ...string) {
	n.lab.t.Helper()
	n.lab.await(fmt.Sprintf("daemons %v on %s", want, n.name), func() error {
		var got []string
		for line := range strings.Lines(n.ipvsadm("-l", "--daemon")) {
			if state, _, ok := strings.Cut(line, " sync daemon"); ok {
				got = append(got, state)
			}
		}
		return unless(fmt.Sprint(got) == fmt.Sprint(want), "got %v", got)
	})
}
