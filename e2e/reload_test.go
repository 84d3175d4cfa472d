package e2e_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestReload adds, changes and removes track and hooks on every director under traffic. One director accepts all
// requests throughout, and no hook runs until the VIP is moved at the end.
func TestReload(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	t.Run("three", func(t *testing.T) {
		t.Parallel()
		c := newLab(t, threeNodes, owning(vipsOnly), slowly, withChecker)
		c.start()
		p := c.newProbe("10.9.0.100")
		reloadUnderTraffic(c, p, c.node(p.awaitOwner(c, "nobody")))
	})
	t.Run("pair", func(t *testing.T) {
		t.Parallel()
		p := newLab(t, aPair, echoedVIPs, slowly, withChecker)
		active, _ := p.startWatched()
		reloadUnderTraffic(p, p.probe, active)
	})
}

func reloadUnderTraffic(l *lab, p *probe, active *node) {
	t, began, standbys := l.t, time.Now(), l.others(active)
	all, base := append([]*node{active}, standbys...), map[*node]string{}
	for _, n := range all {
		base[n] = n.config
		n.checker()
		l.await("checker of "+n.name, func() error { _, err := os.Stat(n.dir + ".checker"); return err }) // it has read the file
	}
	write := func(n *node, track, more string) {
		hook := "[/bin/sh, -c, 'echo $IPVS_HA_STATE >>DIR.hook']"
		n.config = base[n] + strings.ReplaceAll(fmt.Sprintf("track: [%s]\nhooks: {active: %s, standby: %[2]s}\n%s", track, hook, more), "DIR", n.dir)
		n.configure()
	}
	const passes = "{exec: [/bin/sh, -c, 'sleep 0.2'], timeout: 20s}, {interface: eth0}"
	const primary = passes + ", {exec: [/usr/bin/test, -e, DIR.primary], primary: true, timeout: 20s"
	must(t, os.WriteFile(active.dir+".primary", nil, 0o600))

	write(active, "{process: no-such-proxy}", "")
	active.replies("reload", 1, "no process no-such-proxy runs")
	write(active, passes, "trak: []\n")
	active.replies("reload", 1, "trak")
	standbys[0].replies("status --check", 1, active.name+": the reload has failed")
	active.awaitEvent(active.name, "reload-failed", "trak")

	for _, n := range all {
		write(n, passes, "ownership: exclusive\n")
		n.awaitWords("status", "has changes that are not reloaded: hooks.active, hooks.standby, track")
		must(t, n.cmd.Process.Signal(syscall.SIGHUP))
		n.awaitEvent(n.name, "reloaded", "added interface eth0")
		n.awaitWords("status", "has changes that need a restart: ownership")
	}

	write(standbys[0], primary+"}", "")
	standbys[0].replies("reload", 1, "reload "+active.name+" first")
	write(active, primary+"}", "")
	active.replies("reload", 0, "changed track")
	standbys[0].awaitWords("status", "never serves, because it does not track") // the others have learned of it
	for _, n := range standbys {
		write(n, primary+"}", "")
		n.replies("reload", 0, "changed track")
	}
	write(active, primary+", fall: 3}", "")
	active.replies("reload", 0, "changed track")

	for _, n := range standbys {
		write(n, "", "")
		n.replies("reload", 0, "changed track")
	}
	write(active, "", "")
	active.awaitWords("reload", "changed track") // refused until it knows that no standby requires the entry
	for _, n := range all {
		l.awaitEligible(n, "")
	}

	ended := time.Now()
	p.stays(l, active.name, time.Second)
	missed, others := p.missed(active.name, began, ended)
	if others > 0 {
		t.Fatalf("other directors have accepted %d requests", others)
	}
	if len(missed) > 0 {
		l.logs()
		t.Errorf("%s has not accepted %d requests", active.name, len(missed))
	}
	active.mustHA("transfer", standbys[0].name)
	active.awaitHooked("standby")
	standbys[0].awaitHooked("active")
}
