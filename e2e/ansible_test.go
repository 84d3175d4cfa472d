package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
)

// TestAnsible runs the example with ansible-playbook, over ssh, on fresh Debian containers that know each other by
// name. Run it with: make ansible-test
func TestAnsible(t *testing.T) {
	files := testenv.Given(t, "IPVS_HA_ANSIBLE", "make ansible-test")
	t.Run("pair", func(t *testing.T) {
		a := newAnsibleLab(t, files, "lb1", "lb2")
		a.playTwice()

		const track = `{"ipvs_ha_flags": ["--track", "process=systemd"]}`
		if out, err := a.play("-e", track); err == nil || !strings.Contains(out, "+ track:") || !strings.Contains(out, "add --force") {
			t.Fatalf("a different configuration does not stop the play: %v\n%s", err, out)
		}
		a.mustPlay("2", "-e", track, "-e", "ipvs_ha_force=true") // setup, and the restart
		a.onEach(func(n *node) {
			a.await("the tracked process", func() error {
				if s, err := n.sees(n); err != nil || len(s.Track) != 1 {
					return fmt.Errorf("%+v, %v", s, err)
				}
				return nil
			})
		})
	})
	t.Run("three", func(t *testing.T) {
		a := newAnsibleLab(t, files, "lb1", "lb2", "lb3")
		a.run("sed", "-i", "s/# lb3/lb3/; /ipvs_ha_pair: /d", filepath.Join(a.example, "inventory.yaml"))
		a.playTwice()
		if out := a.nodes[0].sh("ipvs-ha members"); !regexp.MustCompile(`(?m)^lb3 .* witness +yes`).MatchString(out) {
			t.Errorf("lb3 is not a witness that votes:\n%s", out)
		}
	})
}

// ansibleLab has a control node with a copy of the example.
type ansibleLab struct {
	*lab
	example, secret string
}

func newAnsibleLab(t *testing.T, files string, names ...string) ansibleLab {
	l := newLab(t)
	a := ansibleLab{lab: l, example: filepath.Join(l.dir, "example")}
	l.host(l.prefix+"ctl", "10.9.0.2")
	l.run("cp", "-r", "../packaging/ansible", a.example)
	l.run("cp", filepath.Join(files, "ipvs-ha_1_amd64.deb"), filepath.Join(a.example, "ipvs-ha.deb"))
	a.secret = strings.TrimSpace(l.run("sh", "-c", "head -c 32 /dev/urandom | base64 | tee "+a.example+"/secret"))
	key := filepath.Join(l.dir, "key")
	l.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
	public := l.run("cat", key+".pub")

	for i, name := range names {
		l.addContainer(filepath.Join(files, "debian.tar"), name, fmt.Sprintf("10.9.0.%d", 11+i))
	}
	ssh := fmt.Sprintf("IdentityFile %s\nIdentitiesOnly yes\nUserKnownHostsFile %[1]s.known\nStrictHostKeyChecking accept-new\n", key)
	for _, n := range l.nodes {
		hosts := "127.0.0.1 localhost\n127.0.1.1 " + n.name + "\n" // as Debian's installer writes it
		for _, other := range l.others(n) {
			hosts += other.address + " " + other.name + "\n"
		}
		n.sh(fmt.Sprintf("echo '%s' >/etc/hosts && mkdir -p /root/.ssh && echo '%s' >/root/.ssh/authorized_keys && systemctl start ssh", hosts, public))
		ssh += fmt.Sprintf("Host %s\n  HostName %s\n", n.name, n.address)
	}
	if err := os.WriteFile(filepath.Join(l.dir, "ssh"), []byte(ssh), 0o600); err != nil || t.Failed() {
		t.Fatal(err)
	}
	return a
}

// play runs the playbook with the most verbose log, which must not have the secret.
func (a ansibleLab) play(args ...string) (string, error) {
	a.t.Helper()
	cmd := exec.Command("ansible-playbook", append([]string{"-vvv", "--diff", "-i", "inventory.yaml", "playbook.yaml"}, args...)...)
	cmd.Dir = a.example
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + a.dir, "LC_ALL=C.UTF-8", "ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3", "ANSIBLE_PIPELINING=true",
		"ANSIBLE_SSH_CONTROL_PATH_DIR=" + a.dir, "ANSIBLE_SSH_ARGS=-o ControlMaster=auto -o ControlPersist=20s -F " + filepath.Join(a.dir, "ssh"),
	}
	var out []byte
	err := inNamespace(a.prefix+"ctl", func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	})
	if strings.Contains(string(out), a.secret) {
		a.t.Error("Ansible's log has the secret")
	}
	return string(out), err
}

// mustPlay fails the test unless the number of changed tasks on each host matches changed.
func (a ansibleLab) mustPlay(changed string, args ...string) {
	a.t.Helper()
	out, err := a.play(args...)
	_, recap, _ := strings.Cut(out, "PLAY RECAP")
	if found := regexp.MustCompile(`changed=`+changed+` +unreachable=0 +failed=0`).FindAllString(recap, -1); err != nil || len(found) != len(a.nodes) {
		a.t.Fatalf("want changed=%s on each host: %v\n%s", changed, err, out[max(0, len(out)-8000):])
	}
	a.t.Log(strings.TrimLeft(recap, " *"))
}

func (a ansibleLab) playTwice() {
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
