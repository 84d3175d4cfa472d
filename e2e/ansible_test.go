package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestAnsible runs the role with ansible-playbook, over ssh, on fresh Debian containers that know each other by
// name. Run it with: make ansible-test
func TestAnsible(t *testing.T) {
	files := testenv.Given(t, "IPVS_HA_ANSIBLE", "make ansible-test")
	t.Run("pair", func(t *testing.T) {
		a := newPlaybook(t, files, "lb1", "lb2")
		a.playTwice()

		agents := a.agents()
		a.mustStop([]string{"+ track:", "ipvs_ha_force=true"}, "-e", `{"ipvs_ha_flags": ["--track", "process=systemd"]}`)
		a.mustStop([]string{"metrcs", "failed to validate"}, "-e", `{"ipvs_ha_config": {"api": {"metrcs": "127.0.0.1:7403"}}}`)
		a.mustStop([]string{"process absent"}, "-e", `{"ipvs_ha_director_config": {"track": [{"process": "absent"}]}}`)

		reloadable := `{"ipvs_ha_flags": ["--track", "process=systemd"], "ipvs_ha_director_config": {"hooks": {"active": ["/bin/true"]}}}`
		a.mustPlay("3", "-e", reloadable, "-e", "ipvs_ha_force=true") // the file, the checker and the reload
		if now := a.agents(); !slices.Equal(now, agents) {
			t.Errorf("a reload was enough, but the agents %q have become %q", agents, now)
		}
		a.onEach(func(n *node) {
			a.await("the tracked process", func() error {
				s, err := n.sees(n)
				return unless(err == nil && len(s.Track) == 1, "%+v, %v", s, err)
			})
		})

		a.mustPlay("1", "-e", reloadable, "-e", ansibleMetrics, "--check")
		a.mustPlay("2", "-e", reloadable, "-e", ansibleMetrics) // the file and the restart
		a.mustServeMetrics()
		a.mustPlay("0", "-e", reloadable, "-e", ansibleMetrics)

		a.nodes[1].sh("echo 'reconcile: {interval: 7s}' >>/etc/ipvs-ha/config.yaml")
		a.mustStop([]string{"- reconcile:", "ipvs_ha_force=true"}, "-e", reloadable)
	})
	t.Run("three", func(t *testing.T) {
		a := newPlaybook(t, files, "lb1", "lb2", "lb3")
		a.run("sed", "-i", "s/# lb3/lb3/; /ipvs_ha_pair: /d", filepath.Join(a.example, "inventory.yaml"))
		a.playTwice()
		if out := a.nodes[0].sh("ipvs-ha members"); !regexp.MustCompile(`(?m)^lb3 .* witness +yes`).MatchString(out) {
			t.Errorf("lb3 is not a witness that votes:\n%s", out)
		}

		// The agents would not return with this directory.
		agents := a.agents()
		out, err := a.play("-e", `{"ipvs_ha_config": {"data_dir": "/usr/ipvs-ha"}}`)
		if now := a.agents(); err == nil || !slices.Equal(now, agents) {
			t.Fatalf("a restart that would fail must be refused: %v, the agents %q have become %q\n%s", err, agents, now, out[max(0, len(out)-8000):])
		}
		a.mustPlay("[1-3]", "-e", ansibleMetrics, "-e", `{"ipvs_ha_table": {"vips": [{"address": "10.9.0.100"}, {"address": "10.9.0.101"}], "services": []}}`)
		a.mustServeMetrics()
		a.newProbe("10.9.0.101").awaitOwner(a.lab, "")

		a.run("sh", "-c", "head -c 32 /dev/urandom | base64 >>"+a.example+"/secret")
		a.mustStop([]string{"contains a different secret"}, "-e", ansibleMetrics)
		for _, step := range []string{"", "1{h;d};2G", "2d"} { // add a line, swap the two, and delete the old one
			a.run("sed", "-i", step, a.example+"/secret")
			a.mustPlay("2", "-e", ansibleMetrics, "-e", "ipvs_ha_force=true ipvs_ha_table= ipvs_ha_package=") // the secret and the restart
		}

		a.nodes[0].sh("ipvs-ha members remove lb3")
		a.await("the end of the removed agent", func() error {
			_, err := a.nodes[2].try("systemctl is-failed ipvs-ha")
			return err
		})
		a.nodes[2].sh("apt-get purge -y ipvs-ha")
		a.nodes[2].mustSay("", "systemctl list-units --failed --no-legend 'ipvs-ha*'")
	})
}

// ansibleMetrics sets a key that needs a restart, and for which setup has no flag.
const ansibleMetrics = `{"ipvs_ha_config": {"api": {"metrics": "127.0.0.1:7403"}}}`

func (a playbook) mustServeMetrics() {
	a.t.Helper()
	a.onEach(func(n *node) { n.sh(`bash -c ': </dev/tcp/127.0.0.1/7403'`) })
}

// outputs runs a command on each node.
func (a playbook) outputs(command string) (all []string) {
	for _, n := range a.nodes {
		all = append(all, n.sh(command))
	}
	return all
}

func (a playbook) agents() []string { return a.outputs("systemctl show -P InvocationID ipvs-ha") }

// mustStop fails the test unless the play fails, says all of these texts, and leaves the nodes' files as they were.
func (a playbook) mustStop(texts []string, args ...string) {
	a.t.Helper()
	const files = "sha256sum /etc/ipvs-ha/*"
	before := a.outputs(files)
	out, err := a.play(args...)
	_, failure, _ := strings.Cut(out, "\nfatal: ")
	if err == nil || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(failure, text) }) {
		a.t.Fatalf("%q: want a failure with %q: %v\n%s", args, texts, err, out[max(0, len(out)-8000):])
	}
	if after := a.outputs(files); !slices.Equal(after, before) {
		a.t.Fatalf("%q has changed the files from %q to %q", args, before, after)
	}
}

// A playbook has a control node with a copy of the example.
type playbook struct {
	*lab
	example, secret string
}

func newPlaybook(t *testing.T, files string, names ...string) playbook {
	l := newLab(t)
	for i, name := range names {
		l.addContainer(filepath.Join(files, "debian.tar"), name, fmt.Sprintf("10.9.0.%d", 11+i))
	}
	a := l.addControlNode()
	l.run("cp", filepath.Join(files, "ipvs-ha_1_amd64.deb"), filepath.Join(a.example, "ipvs-ha.deb"))
	return a
}

func (l *lab) addControlNode() playbook {
	a := playbook{lab: l, example: filepath.Join(l.dir, "example")}
	l.host(l.prefix+"ctl", "10.9.0.2")
	l.run("cp", "-r", "../packaging/ansible", a.example)
	a.secret = strings.TrimSpace(l.run("sh", "-c", "head -c 32 /dev/urandom | base64 | tee "+a.example+"/secret"))
	key := filepath.Join(l.dir, "key")
	l.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
	public := l.run("cat", key+".pub")

	ssh := fmt.Sprintf("IdentityFile %s\nIdentitiesOnly yes\nUserKnownHostsFile %[1]s.known\nStrictHostKeyChecking accept-new\n", key)
	for _, n := range l.nodes {
		hosts := "127.0.0.1 localhost\n127.0.1.1 " + n.name + "\n" // as Debian's installer writes it
		for _, other := range l.others(n) {
			hosts += other.address + " " + other.name + "\n"
		}
		n.sh(fmt.Sprintf("echo '%s' >/etc/hosts && mkdir -p /root/.ssh && echo '%s' >/root/.ssh/authorized_keys && systemctl start ssh", hosts, public))
		ssh += fmt.Sprintf("Host %s\n  HostName %s\n", n.name, n.address)
	}
	if err := os.WriteFile(filepath.Join(l.dir, "ssh"), []byte(ssh), 0o600); err != nil || l.t.Failed() {
		l.t.Fatal(err)
	}
	return a
}

// play runs the playbook with the most verbose log, which must not have the secret.
func (a playbook) play(args ...string) (string, error) {
	a.t.Helper()
	cmd := exec.Command("ansible-playbook", append([]string{"-vvv", "--diff", "-i", "inventory.yaml", "playbook.yaml"}, args...)...)
	cmd.Dir = a.example
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + a.dir, "LC_ALL=C.UTF-8", "ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3", "ANSIBLE_PIPELINING=true",
		"ANSIBLE_SSH_CONTROL_PATH_DIR=" + a.dir, "ANSIBLE_SSH_ARGS=-o ControlMaster=auto -o ControlPersist=20s -F " + filepath.Join(a.dir, "ssh"),
	}
	var out []byte
	err := netlab.Enter(a.prefix+"ctl", func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	})
	if strings.Contains(string(out), a.secret) {
		a.t.Error("Ansible's log has the secret")
	}
	return string(out), err
}

// mustPlay fails the test unless the number of changed tasks on each host matches changed.
func (a playbook) mustPlay(changed string, args ...string) {
	a.t.Helper()
	out, err := a.play(args...)
	_, recap, _ := strings.Cut(out, "PLAY RECAP")
	if found := regexp.MustCompile(`changed=`+changed+` +unreachable=0 +failed=0`).FindAllString(recap, -1); err != nil || len(found) != len(a.nodes) {
		a.t.Fatalf("want changed=%s on each host: %v\n%s", changed, err, out[max(0, len(out)-8000):])
	}
	a.t.Log(strings.TrimLeft(recap, " *"))
}

func (a playbook) playTwice() {
	a.t.Helper()
	a.mustPlay("[1-9]")
	a.newProbe("10.9.0.100").awaitOwner(a.lab, "")
	a.mustPlay("0")
	a.onEach(func(n *node) {
		n.mustSay(a.secret, "cat /etc/ipvs-ha/secret")
		if journal := n.sh("journalctl --no-pager --all -o verbose"); strings.Contains(journal, a.secret) || !strings.Contains(journal, "ansible") {
			a.t.Errorf("the journal of %s has the secret, or nothing from Ansible", n.name)
		}
	})
}
