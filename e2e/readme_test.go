package e2e_test

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
)

// TestReadme gives two Debian hosts with haproxy the commands of the README's first screen, and nothing else. They must
// then serve the VIP, and fail over. Run it with: make install-test RUN=TestReadme
func TestReadme(t *testing.T) {
	files := testenv.Given(t, "IPVS_HA_PACKAGES", "make install-test")
	text, err := os.ReadFile("../README.md")
	must(t, err)
	screen, _, _ := strings.Cut(string(text), "**Try and test**")
	var steps []string
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)\n```").FindAllStringSubmatch(screen, -1) {
		steps = append(steps, strings.Split(block[1], "\n")...)
	}
	goInstall := regexp.MustCompile("replace the first two lines with\\s`([^`]*go install[^`]*)`").FindStringSubmatch(screen)
	if len(steps) < 3 || goInstall == nil {
		t.Fatalf("the README has other instructions:\n%s", screen)
	}
	t.Run("deb", func(t *testing.T) { follow(t, files, steps) })
	t.Run("go install", func(t *testing.T) { follow(t, files, append([]string{goInstall[1] + " # on both"}, steps[2:]...)) })
}

// follow runs each step where its comment says; without a comment, on the first host.
func follow(t *testing.T, files string, steps []string) {
	const vip, checkout = "10.9.0.100", "/root/ipvs-ha"
	if len(steps) > 5 {
		t.Errorf("the first host needs %d commands, want at most 5", len(steps))
	}
	l := newLab(t, named("d1", "d2"))
	l.mountCgroups()
	l.onEach(func(n *node) {
		n.boot(files)
		l.run("mkdir", "-p", n.dir+checkout)
		n.startHaproxy()
	})
	first, second := l.nodes[0], l.nodes[1]
	// typed runs a command on a terminal.
	typed := func(n *node, command string) string {
		out := n.sh("cd " + checkout + " && : | script -qec '" + strings.ReplaceAll(command, "'", `'\''`) + "' /dev/null")
		t.Logf("%s# %s\n%s", n.name, command, out)
		return out
	}
	for _, step := range steps {
		command, where, _ := strings.Cut(step, " # ")
		command = strings.TrimSpace(command)
		gobin := regexp.MustCompile(`^GOBIN=(\S+) go install ./cmd/ipvs-ha$`).FindStringSubmatch(command)
		switch {
		case command == "make deb": // the guest has no compiler, so the Makefile has run this step and the next
			l.onEach(func(n *node) { n.sh("cp /ipvs-ha_1_amd64.deb " + checkout) })
		case gobin != nil:
			l.onEach(func(n *node) { l.run("cp", filepath.Join(files, "ipvs-ha"), n.dir+gobin[1]) })
		case strings.Contains(where, "prints the line to run on the second"):
			out := typed(first, command)
			line := regexp.MustCompile(`ipvs-ha setup .*--secret \S+`).FindString(out)
			typed(second, line)
			second.mustSay("no change", line)
		case strings.HasPrefix(where, "on both"):
			l.onEach(func(n *node) { typed(n, command) })
		default:
			typed(first, command)
		}
		if t.Failed() {
			t.FailNow()
		}
	}

	probe := l.newProbe(vip)
	active := l.node(probe.awaitOwner(l, ""))
	l.onEach(func(n *node) {
		l.await("a whole pair", (&node{dir: n.dir + "/var/lib/ipvs-ha"}).paired)
		l.awaitEligible(n, "")
		n.mustSay("enabled ipvs-ha 0", "echo $(systemctl is-enabled ipvs-ha; stat -c %U /proc/$(systemctl show -P MainPID ipvs-ha); systemctl show -P NRestarts ipvs-ha)")
	})
	client, standby := l.prefix+"c", l.others(active)[0]
	l.host(client, "10.9.0.51")
	awaitAnswer := func(from *node) { from.awaitHaproxy(client, vip+":80") }
	awaitAnswer(active)
	active.sh("systemctl stop haproxy")
	awaitAnswer(standby)
	active.sh("systemctl start haproxy")
	l.awaitEligible(active, "")
	l.net().Cable(standby.ns, false)
	standby.kill(syscall.SIGKILL)
	awaitAnswer(active)
}

// startHaproxy answers on port 80 with the name of the host.
func (n *node) startHaproxy() {
	n.sh(`printf 'frontend web\n bind :80\n http-request return content-type text/plain string %s\n' ` + n.name +
		" >>/etc/haproxy/haproxy.cfg && systemctl restart haproxy")
}

// awaitHaproxy waits until this node answers a client at the address.
func (n *node) awaitHaproxy(client, address string) {
	n.lab.await("answer of the haproxy on "+n.name, func() error {
		conn, err := netlab.Dial(client, net.Dialer{Timeout: attemptTime}, address)
		if err != nil {
			return err
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(attemptTime))
		_, _ = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n") // the read fails too
		answer, err := io.ReadAll(conn)
		return unless(strings.HasSuffix(string(answer), "\r\n\r\n"+n.name), "%q, %v", answer, err)
	})
}
