package e2e_test

import (
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestDriftIsRepaired changes the kernel of one director by hand, and checks that the agent repairs
// and counts each change.
func TestDriftIsRepaired(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	l := newLab(t, threeNodes, slowly)
	l.startAll()
	leader := l.awaitLeader()
	leader.mustApply(smallTable, "apply", "-f", "-")
	for _, n := range l.nodes {
		n.awaitKernel(smallTableSaved)
	}
	leader = l.awaitRoles()
	n := l.others(leader)[0]

	const foreign = "-A -u 10.9.0.200:53 -s rr\n-a -u 10.9.0.200:53 -r 10.9.0.31:53 -g -w 1\n"
	n.ipvsadm("-A", "-u", "10.9.0.200:53", "-s", "rr")
	n.ipvsadm("-a", "-u", "10.9.0.200:53", "-r", "10.9.0.31:53", "-g")
	both := smallTableSaved + foreign

	tests := []struct {
		name string
		args []string
		want string
	}{
		{"edited weight", []string{"-e", "-t", "10.9.0.100:80", "-r", "10.9.0.21:80", "-g", "-w", "9"}, both},
		{"edited scheduler", []string{"-E", "-t", "10.9.0.100:80", "-s", "rr"}, both},
		{"added destination", []string{"-a", "-t", "10.9.0.100:80", "-r", "10.9.0.29:80", "-g"}, both},
		{"deleted destination", []string{"-d", "-t", "10.9.0.100:80", "-r", "10.9.0.21:80"}, both},
		{"deleted service", []string{"-D", "-t", "10.9.0.100:80"}, both},
		{"cleared table", []string{"-C"}, smallTableSaved}, // the agent does not restore the foreign service
	}
	for _, tt := range tests {
		before := l.repaired(n)
		start := time.Now()
		n.ipvsadm(tt.args...)
		n.awaitKernel(tt.want)
		within(t, tt.name, start)
		l.await("count of the "+tt.name, func() error {
			got := l.repaired(n)
			return unless(got > before, "%d repairs before, %d now", before, got)
		})
	}
	if got := l.repaired(leader); got != 0 {
		t.Errorf("%s, which nobody touched, counts %d repairs", leader.name, got)
	}
	for n, daemon := range map[*node]string{n: "backup", leader: "master"} {
		before := l.repaired(n)
		start := time.Now()
		n.ipvsadm("--stop-daemon", daemon)
		n.awaitDaemons(daemon)
		within(t, "stopped "+daemon, start)
		l.await("count of the stopped "+daemon, func() error {
			got := l.repaired(n)
			return unless(got > before, "%d repairs before, %d now", before, got)
		})
	}
}

// within fails the test if more than a drift interval has passed since start, plus the same time
// for the work on a slow emulated kernel.
func within(t *testing.T, what string, start time.Time) {
	t.Helper()
	if took := time.Since(start); took > 20*time.Second {
		t.Errorf("%s: repaired after %s, want at most the drift interval of 10s", what, took.Round(time.Second/10))
	}
}

func TestForeignServiceIsReported(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	l := newLab(t, threeNodes)
	n := l.nodes[0]
	n.ipvsadm("-A", "-u", "10.9.0.200:53", "-s", "rr")
	l.startAll()
	leader := l.awaitLeader()
	leader.mustApply(smallTable, "apply", "-f", "-")
	n.awaitKernel(smallTableSaved + "-A -u 10.9.0.200:53 -s rr\n")
	l.await("foreign service in status", func() error {
		s, err := leader.status()
		if err != nil {
			return err
		}
		for _, node := range s.Nodes {
			want := 0
			if node.Name == n.name {
				want = 1
			}
			if node.Foreign != want {
				return fmt.Errorf("%s reports %d foreign services, want %d", node.Name, node.Foreign, want)
			}
		}
		return nil
	})
	// When the service is added to the table, the agent takes it over, and later deletes it with
	// the table.
	leader.mustHA("service", "add", "udp://10.9.0.200:53", "--scheduler", "rr")
	leader.mustHA("service", "delete", "udp://10.9.0.200:53")
	n.awaitKernel(smallTableSaved)

	// A node that has lost its data no longer knows which services were its own.
	n = l.others(leader)[0]
	leader.mustHA("service", "add", "fwmark://7", "--scheduler", "rr")
	n.awaitKernel(smallTableSaved + "-A -f 7 -s rr\n")
	n.kill(syscall.SIGKILL)
	n.wipe()
	leader.awaitAbsenceOf(n)
	leader.mustHA("destination", "set", "tcp://10.9.0.100:80", "10.9.0.22:80", "--weight", "5")
	leader.mustHA("service", "delete", "fwmark://7")
	n.start()
	n.awaitKernel(strings.Replace(smallTableSaved, "-w 2", "-w 5", 1) + "-A -f 7 -s rr\n")
	leader.awaitWords("status", "fwmark://7")
}

func TestExclusiveOwnershipRemovesForeignServices(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	l := newLab(t, threeNodes)
	n := l.nodes[0]
	n.config = "ownership: exclusive\n"
	n.ipvsadm("-A", "-u", "10.9.0.200:53", "-s", "rr")
	l.startAll()
	l.awaitLeader().mustApply(smallTable, "apply", "-f", "-")
	n.awaitKernel(smallTableSaved)
}

// TestRefusals checks that invalid input does not reach the log.
func TestRefusals(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	l := newLab(t, threeNodes)
	l.startAll()
	leader := l.awaitLeader()
	leader.mustApply(smallTable, "apply", "-f", "-")
	follower := l.others(leader)[0]
	before := follower.mustHA("get", "-o", "json")

	apply := func(table string) func() (string, int) {
		return func() (string, int) { return follower.haInput(table, "apply", "-f", "-") }
	}
	cli := func(args ...string) func() (string, int) {
		return func() (string, int) { return follower.ha(args...) }
	}
	const service = "tcp://10.9.0.100:80"
	tests := []struct {
		name string
		do   func() (string, int)
		says []string
		code int
	}{
		{"unknown scheduler", apply("services:\n  - service: " + service + "\n    scheduler: quick\n"), []string{"scheduler", "quick"}, 1},
		{"long scheduler", cli("service", "set", service, "--scheduler", "abcdefghijklmnop"), []string{"scheduler", "15"}, 2},
		{"mixed family with sync", cli("destination", "add", service, "[2001:db8::1]:80", "--forward", "tunnel"), []string{"sync"}, 1},
		{"bad address", apply("services:\n  - service: tcp://10.9.0.300:80\n"), []string{"10.9.0.300"}, 1},
		{"weight -1", cli("destination", "set", service, "10.9.0.21:80", "--weight", "-1"), []string{"weight", "-1"}, 2},
		{"duplicate service", apply(smallTable + "  - service: " + service + "\n"), []string{"duplicate", "services[1]"}, 1},
		{"duplicate destination", cli("destination", "add", service, "10.9.0.21:80"), []string{"exists", "10.9.0.21:80"}, 1},
		{"unknown key", apply("services:\n  - service: " + service + "\n    schedular: rr\n"), []string{"schedular", "3"}, 1},
		{"droute to another port", cli("destination", "add", service, "10.9.0.23:8080"), []string{"8080"}, 1},
		{"tunnel to another port", cli("destination", "add", service, "10.9.0.23:8080", "--forward", "tunnel"), []string{"8080"}, 1},
		{"old revision", func() (string, int) {
			return follower.haInput(smallTable, "apply", "-f", "-", "--if-revision", "1")
		}, []string{"revision"}, 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			out, code := tt.do()
			if code != tt.code {
				t.Errorf("exit %d, want %d", code, tt.code)
			}
			for _, text := range tt.says {
				if !strings.Contains(out, text) {
					t.Errorf("the message does not say %q: %s", text, out)
				}
			}
		})
	}
	if after := follower.mustHA("get", "-o", "json"); after != before {
		t.Errorf("something changed:\nbefore %s\n after %s", before, after)
	}
}

// repaired returns the number of repairs that n has counted.
func (l *lab) repaired(n *node) int {
	l.t.Helper()
	s, err := n.status()
	must(l.t, err)
	for _, node := range s.Nodes {
		if node.Name == n.name {
			return int(node.DriftRepaired)
		}
	}
	l.t.Fatalf("%s is not in its own status: %+v", n.name, s)
	return 0
}

// withoutModule takes a module away from the guest until restore is called, or the test ends. Modules belong to
// the kernel, not to a network namespace, so the test must not run in parallel.
func (l *lab) withoutModule(name string) (restore func()) {
	l.t.Helper()
	testenv.Need(l.t, testenv.Guest)
	file := strings.TrimSpace(l.run("modinfo", "--filename", name))
	l.await("unloading of "+name, func() error { // the kernel frees earlier labs in the background
		return exec.Command("sh", "-c", `[ ! -e "/sys/module/$0" ] || rmmod "$0"`, name).Run()
	})
	l.run("mv", file, file+".away")
	restore = sync.OnceFunc(func() { l.run("mv", file+".away", file) })
	l.t.Cleanup(restore)
	return restore
}

// TestMissingScheduler runs on a kernel without the scheduler ovf. No other test may use that one: the host of an
// earlier lab can outlive its test, and its services then keep their module loaded.
func TestMissingScheduler(t *testing.T) {
	testenv.Need(t, testenv.Guest)
	l := newLab(t, threeNodes)
	restore := l.withoutModule("ip_vs_ovf")
	l.startAll()
	leader := l.awaitLeader()
	leader.mustApply("vips: []\n"+smallTable, "apply", "-f", "-")
	const service = "tcp://10.9.0.200:80"
	add := []string{"service", "add", service, "--scheduler", "ovf"}
	l.others(leader)[0].says(1, "no director has the scheduler ovf", add...)
	l.others(leader)[0].says(4, "modprobe ip_vs_ovf", append(add, "--force")...)

	saved := strings.Replace(smallTableSaved, "-w 2", "-w 5", 1) + "-A -t 10.9.0.200:80 -s "
	leader.mustHA("destination", "set", "tcp://10.9.0.100:80", "10.9.0.22:80", "--weight", "5")
	leader.mustHA("service", "set", service, "--name", "spill")
	for _, n := range l.nodes {
		n.awaitKernel(saved + "wlc\n")
		if f := n.awaitSeverity("no-scheduler", api.Attention); f.Object != service || !strings.Contains(f.Message, "no ip_vs_ovf, and uses the scheduler wlc") {
			t.Errorf("the status of %s does not name the service and its scheduler: %+v", n.name, f)
		}
	}

	booted := l.others(leader)[0]
	booted.kill(syscall.SIGKILL)
	booted.ipvsadm("-C")
	booted.start()
	booted.awaitKernel(saved + "wlc\n")

	restore()
	for _, n := range l.nodes {
		n.mustHA("reconcile")
		n.awaitKernel(saved + "ovf\n")
		if count := l.repaired(n); count > 0 {
			t.Errorf("%s has repaired %d objects", n.name, count)
		}
	}
}
