package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
)

// A takeover replaces a running keepalived pair, whose client holds 200 connections, following the steps in
// docs/migration.md.
type takeover struct {
	*keepalived
	table string   // from keepalived.conf
	parts []string // from keepalived.conf: the configurations of two directors and a witness
	held  *held
	come  *newcomers
}

// takeover starts the pair and its client.
func (l *lab) takeover(k1, k2 *node) takeover {
	l.t.Helper()
	l.realServer("r1", "10.9.0.21", "10.9.0.100")
	l.realServer("r2", "10.9.0.22", "10.9.0.100")
	client := l.prefix + "c2"
	l.host(client, "10.9.0.51")
	k := takeover{keepalived: l.part(k1, k2).addKeepalived("1")}
	k.start()
	k.come = l.newcomers(client, 25*time.Millisecond, benchService) // the clients are much of the emulator's work
	k.held = k.hold(client, 200, benchService)
	k.held.rests.Store(true)

	imported := func(flags ...string) string {
		out, err := exec.Command(os.Getenv("IPVS_HA_BIN"), append([]string{"import", "keepalived", k1.dir + "/keepalived.conf"}, flags...)...).Output()
		must(l.t, err)
		return string(out)
	}
	k.table, k.parts = imported(), strings.Split(imported("--config"), "---\n")
	l.net().Sysctl(k1.ns, "net.ipv4.vs.sync_refresh_period=10", "net.ipv4.vs.sync_threshold=3 0")
	return k
}

// The parts of import --config.
const (
	firstDirector = iota
	secondDirector
	theWitness
)

// install gives n a part of what the import has printed, with the addresses filled in, and with size in place of
// "expect: 3".
func (k takeover) install(n *node, part int, size string) {
	n.imported = strings.NewReplacer(
		"address: ADDRESS-OF-THIS-HOST", "address: "+n.address, "ADDRESS-OF-THE-WITNESS", n.address,
		"ADDRESS-OF-THIS-HOST", "10.9.0.11", "ADDRESS-OF-THE-OTHER-HOST", "10.9.0.12", "expect: 3", size,
	).Replace(k.parts[part])
}

// learn applies the table without VIPs, and waits until the directors know the connections.
func (k takeover) learn(directors ...*node) {
	k.t.Helper()
	k.applyOn(directors[0], k.table, "--yes", "--no-vips")
	for _, n := range directors {
		k.await("backup daemon on "+n.name, func() error {
			daemons := n.ipvsadm("-l", "--daemon")
			return unless(strings.Contains(daemons, "backup"), "%s", daemons)
		})
	}
	// A connection from before now may have been sent while no daemon ran, however young it is. It is sent again
	// after 10 s, which is why the manual waits.
	listening := time.Now()
	k.await("directors that know the connections", func() error {
		for _, n := range directors {
			if unknown := k.held.unknownTo(n, listening); unknown > 0 {
				return fmt.Errorf("%s lacks %d", n.name, unknown)
			}
		}
		return nil
	})
}

// unknownTo returns the number of connections that the node's kernel lacks, and that are mature or were opened before a time.
func (h *held) unknownTo(n *node, before time.Time) (count int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, known := time.Now(), n.connections()
	for _, c := range h.conns {
		stats := c.Stats()
		if _, ok := known[c.From.String()]; (!ok || stats.Answered == 0) && stats.Err == nil && (now.Sub(c.Opened) > mature || c.Opened.Before(before)) {
			count++
		}
	}
	return count
}

// switchOver moves the VIP from keepalived to the directors. It returns the longest gap between new
// connections that were served.
func (k takeover) switchOver(director *node) time.Duration {
	k.t.Helper()
	k.held.pause <- true
	struck := time.Now()
	director.mustApply(k.table, "apply", "--yes", "-f", "-")
	k.nodes[0].kill(syscall.SIGTERM)
	served := k.come.awaitServed(k.lab, time.Now())
	s := k.held.survey(struck, served)
	gap, inVain := k.come.gap(struck, served)
	k.t.Logf("takeover: %v; nobody new was served for %v, in vain %v", s, gap, inVain)
	if s.old < 200 || len(s.deaths) > 0 {
		k.t.Errorf("%d of %d old connections died:\n%s", len(s.deaths), s.old, strings.Join(s.deaths, "\n"))
	}
	return gap
}

// TestTakeoverByNewHosts compares the takeover with a failover of keepalived itself.
func TestTakeoverByNewHosts(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	l := newLab(t, named("d1", "d2", "d3", "k1", "k2"))
	c, k1, k2 := l.part(l.nodes[:3]...), l.node("k1"), l.node("k2")
	k := l.takeover(k1, k2)

	struck := time.Now()
	k.strike(sigterm, k1)
	own, _ := k.come.gap(struck, k.come.awaitServed(l, time.Now()))
	k.heal(sigterm, k1)
	k.awaitWhole()

	for _, n := range c.nodes {
		n.nice = -15
		k.install(n, firstDirector, "expect: 3"+unhurried)
	}
	c.startAll()
	k.learn(c.nodes...)
	k2.kill(syscall.SIGTERM)
	gap := k.switchOver(c.nodes[0])
	t.Logf("a failover of keepalived: nobody new was served for %v", own)
	if gap >= own {
		t.Errorf("nobody new was served for %v during the takeover, and for %v during a failover of keepalived", gap, own)
	}
	c.awaitWhole()
}

// TestTakeoverOnTheSameHosts also checks that the last keepalived host becomes a director.
func TestTakeoverOnTheSameHosts(t *testing.T) {
	// In make test-all, TestTakeoverByAPair and TestTakeoverByNewHosts cover this.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	t.Parallel()
	l := newLab(t, named("k1", "k2", "w3"))
	k1, k2, w3 := l.nodes[0], l.nodes[1], l.nodes[2]
	k := l.takeover(k1, k2)
	d1, d2 := l.newNode("d1", k1.address, k1.ns), l.newNode("d2", k2.address, k2.ns)
	k.install(d1, theWitness, "expect: 3")
	k.install(d2, secondDirector, "expect: 3")
	k.install(w3, theWitness, "expect: 3")

	k2.kill(syscall.SIGTERM)
	l.part(d1, d2, w3).startAll()
	k.learn(d2)
	k.switchOver(d2)

	d1.kill(syscall.SIGTERM)
	k.install(d1, firstDirector, "expect: 3")
	d1.start()
	d1.awaitDaemons("backup")
	d2.awaitDaemons("master")
	l.await("second director", func() error {
		s, err := d2.sees(d1)
		if err == nil && (s.Role != "director" || !s.Eligible) {
			err = errors.New(strings.Join(s.Obstacles, "; "))
		}
		return err
	})
}
