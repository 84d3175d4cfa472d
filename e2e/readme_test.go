package e2e_test

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const readmeVIP = "10.9.0.100"

// TestReadme gives two Debian hosts the commands of one of the README's recipes, and nothing else. They must then serve
// the VIP, and fail over. Run it with: make install-test RUN=TestReadme
func TestReadme(t *testing.T) {
	files := testenv.Given(t, "IPVS_HA_PACKAGES", "make install-test")
	text := fileText(t, "../README.md")
	block := func(having string) []string {
		found := regexp.MustCompile("```sh\n([^`]*" + having + "[^`]*)\n```").FindStringSubmatch(text)
		must(t, unless(found != nil, "the README has no commands with %q", having))
		return strings.Split(found[1], "\n")
	}
	balancer, proxy := block("service add"), block("--program haproxy")
	goInstall := regexp.MustCompile("replace the first two lines with\\s`([^`]*go install[^`]*)`").FindStringSubmatch(text)
	must(t, unless(goInstall != nil, "the README does not offer go install"))

	t.Run("load balancer", func(t *testing.T) { readmeBalancer(t, files, balancer) })
	t.Run("deb", func(t *testing.T) { readmeProxy(t, files, slices.Concat(balancer[:2], proxy)) })
	t.Run("go install", func(t *testing.T) { readmeProxy(t, files, append([]string{goInstall[1] + " # on both"}, proxy...)) })
}

// readmeBalancer requires the status that the README shows, traffic on both servers, and that a host loss ends no connection.
func readmeBalancer(t *testing.T, files string, steps []string) {
	if len(steps) > 7 {
		t.Errorf("the first host needs %d commands, want at most 7", len(steps))
	}
	l := newLab(t, named("lb1", "lb2"), routed)
	l.mountCgroups()
	l.onEach(func(n *node) { n.boot(files) })
	var requests [2]atomic.Int64
	for i := range requests {
		server := netlab.Server{Host: fmt.Sprint(l.prefix, "s", i), Saw: func(uint16, netip.AddrPort, []byte) { requests[i].Add(1) }}
		l.host(server.Host, fmt.Sprint("10.9.0.", 21+i))
		must(t, server.Listen("tcp", ":80"))
		t.Cleanup(server.Close)
	}
	l.paste(files, steps)

	active, standby := l.nodes[0], l.nodes[1]
	standby.awaitGuide("../README.md", "transfer lb1")
	// After a move, both directors keep their former daemon for a few seconds.
	active.awaitCommand("ipvs-ha status | grep '^lb1 *active .* master '")
	active.awaitCommand("ipvs-ha status | grep '^lb2 *standby .* backup '")
	service := netip.MustParseAddrPort(readmeVIP + ":80")
	held := l.hold(l.far, 10, service)
	held.pause <- true
	t.Logf("\n%s", active.sh("ipvs-ha status; ipvs-ha status sync"))
	for i := range requests {
		if requests[i].Load() == 0 {
			t.Errorf("10.9.0.%d has got no request", 21+i)
		}
	}

	l.net().Cable(active.ns, false)
	active.kill(syscall.SIGKILL)
	lost := time.Now()
	s := held.survey(lost, lost)
	t.Logf("after the loss of lb1: %v", s)
	if s.old == 0 || len(s.deaths) > 0 {
		t.Errorf("of %d connections, these died:\n%s", s.old, strings.Join(s.deaths, "\n"))
	}
	newcomers := l.newcomers(l.far, 100*time.Millisecond, service)
	defer newcomers.close()
	newcomers.awaitServed(l, lost)
}

// paste runs each step where its comment says; without a comment, on the first host. It returns the active director.
func (l *lab) paste(files string, steps []string) *node {
	const checkout = "/root/ipvs-ha"
	t := l.t
	l.onEach(func(n *node) { l.run("mkdir", "-p", n.dir+checkout) })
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
			line := regexp.MustCompile(`echo \S+ \| ipvs-ha setup .*--secret-file -`).FindString(out)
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

	probe := l.newProbe(readmeVIP)
	active := l.node(probe.awaitOwner(l, ""))
	l.onEach(func(n *node) {
		l.await("a whole pair", (&node{dir: n.dir + "/var/lib/ipvs-ha"}).paired)
		l.awaitEligible(n, "")
		n.mustSay("enabled ipvs-ha 0", "echo $(systemctl is-enabled ipvs-ha; stat -c %U /proc/$(systemctl show -P MainPID ipvs-ha); systemctl show -P NRestarts ipvs-ha)")
	})
	return active
}

// readmeProxy requires that the VIP follows haproxy, and survives a host loss.
func readmeProxy(t *testing.T, files string, steps []string) {
	if len(steps) > 5 {
		t.Errorf("the first host needs %d commands, want at most 5", len(steps))
	}
	l := newLab(t, named("d1", "d2"))
	l.mountCgroups()
	l.onEach(func(n *node) {
		n.boot(files)
		n.startHaproxy()
	})
	active := l.paste(files, steps)
	client, standby := l.prefix+"c", l.others(active)[0]
	l.host(client, "10.9.0.51")
	awaitAnswer := func(from *node) { from.awaitHaproxy(client, readmeVIP+":80") }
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
