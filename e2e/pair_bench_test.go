package e2e_test

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

const (
	firewalled   event = "firewall on the cluster port and VRRP"
	oneWayLoss   event = "owner to standby lost"
	secondLoss   event = "second host loss" // soon after the repair of a first one
	killedUnit   event = "kill -9, then the unit's release"
	deadProxy    event = "haproxy killed"
	stoppedProxy event = "haproxy stopped"
	revivedProxy event = "haproxy killed, with Restart=always"

	// duelFault is how long each fault lasts. keepalived takes over after 3.6 s at most.
	duelFault = 4200 * time.Millisecond
	// proxyFault is the same for haproxy. While three other systems take their turns, a former owner becomes eligible again.
	proxyFault = 1500 * time.Millisecond
)

// duellist is a pair of directors of either system.
type duellist struct {
	*lab
	title    string
	client   string
	managers map[*node]manager

	// The current run.
	come   *newcomers
	struck time.Time
	mend   func()

	rounds map[event][]outcome // only gap and overlap, which includes the repair
}

// BenchmarkPair compares a pair with a keepalived pair, each with default and with short timers. They suffer most faults at
// the same time, so that other load on the machine hits all alike. It prints tables for docs/reference/benchmarks.md,
// and fails if ipvs-ha has two owners. Its aim is a quarter of keepalived's gap after the loss of a host.
func BenchmarkPair(b *testing.B) {
	netlab.RealTime(b)
	b.Run("host", func(b *testing.B) {
		all := duellists(b, aPair, (*duellist).echo)
		printIdle("idle", all)
		duel(b, all, sigterm, hostLoss, secondLoss)
		gap, _ := gapsOf(all[2].rounds[hostLoss])
		if limit, _ := gapsOf(all[0].rounds[hostLoss]); gap > limit/4 {
			missed(b, "%s: the median gap is %v, more than a quarter of keepalived's %v", hostLoss, gap, limit)
		}
	})
	b.Run("daemon", func(b *testing.B) {
		duel(b, duellists(b, aPair, (*duellist).echo), kill9, killedUnit, sigstop, firewalled, oneWayLoss)
	})
	b.Run("track_script", func(b *testing.B) {
		var mounted sync.Once
		printIdle("idle, watching haproxy", duellists(b, aPair, func(d *duellist) {
			mounted.Do(d.mountCgroups)
			d.proxy("always", "on_crash: move")
			if d.keepalived != nil {
				d.keepalived.script = "/usr/bin/pgrep haproxy"
			}
		}))
	})
	b.Run("haproxy", func(b *testing.B) { duel(b, proxied(b, "no"), stoppedProxy, deadProxy) })
	b.Run("haproxy_restarted", func(b *testing.B) { duel(b, proxied(b, "always"), revivedProxy) })
	b.Run("on_crash", func(b *testing.B) { duel(b, proxied(b, "always", "on_crash: move"), revivedProxy) })
	b.Run("no_gateway", func(b *testing.B) { duel(b, duellists(b, barePair, (*duellist).echo), hostLoss) })
	b.Run("ask_neighbors", func(b *testing.B) {
		all := duellists(b, allOf{barePair, asksNeighbors}, (*duellist).echo)
		duel(b, all, hostLoss)
		if gap, _ := gapsOf(all[2].rounds[hostLoss]); gap > 550*time.Millisecond {
			missed(b, "%s: the median gap is %v, more than 550 ms", hostLoss, gap)
		}
	})
}

// duel gives all systems these faults in turn, as often as runs says.
func duel(b *testing.B, all []*duellist, events ...event) {
	b.ReportMetric(0, "ns/op")
	defer printDuel(b, events, all...)
	n := runs(b)
	for i := range n {
		for _, what := range events {
			if what == secondLoss {
				time.Sleep(5 * time.Second)
			} else {
				for _, d := range all {
					d.awaitShortLease()
				}
			}
			together, lasts := len(all), duelFault
			if len(all[0].managers) > 0 { // these gaps are mostly CPU time, for which the systems must not compete
				together, lasts = 1, proxyFault
			}
			for some := range slices.Chunk(all, together) {
				for _, d := range some {
					d.prepare()
				}
				time.Sleep(time.Duration(i) * time.Second / time.Duration(n)) // keepalived's gap depends on the phase of its timers
				for _, d := range some {
					d.begin(what)
				}
				time.Sleep(lasts)
				endDuel(what, some...)
			}
			for _, d := range all {
				if d.keepalived == nil && d.rounds[what][i].overlap > 0 {
					b.Errorf("%s: %s had two owners", what, d.title)
				}
			}
		}
	}
}

// duellists starts the two keepalived pairs, and then ours. serve makes their directors answer on port 80.
func duellists(b *testing.B, ours option, serve func(*duellist)) (all []*duellist) {
	add := func(title string, l *lab) {
		d := &duellist{lab: l, title: title, client: l.prefix + "c2", rounds: map[event][]outcome{}, managers: map[*node]manager{}}
		l.host(d.client, "10.9.0.51")
		serve(d)
		l.start()
		all = append(all, d)
	}
	for _, interval := range []string{"1", "0.1"} {
		add("keepalived, "+interval+" s", newLab(b, advertising(interval), withoutServices, routed))
	}
	for _, profile := range []string{"lan", "fast"} {
		add("ipvs-ha, "+profile, newLab(b, ours, onlyVIPs(pairVIP), withSecret, withProfile(profile)))
	}
	return all
}

// proxied returns duellists that track haproxy; see proxy.
func proxied(b *testing.B, restart string, keys ...string) []*duellist {
	var mounted sync.Once
	return duellists(b, aPair, func(d *duellist) {
		mounted.Do(d.mountCgroups)
		d.proxy(restart, keys...)
	})
}

func (d *duellist) echo() {
	for _, n := range d.nodes {
		d.serve(n.ns)
	}
}

// proxy puts haproxy, as a service of systemd with that value of Restart, in front of the echo server of each director.
// keys are further ones of its entry in track.
//
// The unit tells keepalived through a file, even before it stops haproxy. A script would run only once a second, and
// the kernel gives track_process its events only in the machine's own namespaces.
func (d *duellist) proxy(restart string, keys ...string) {
	haproxy, err := exec.LookPath("haproxy")
	must(d.t, err)
	for _, n := range d.nodes {
		d.serveOn(n.ns, "8080")
		must(d.t, os.WriteFile(n.dir+".cfg", []byte("global\n nbthread 1\n maxconn 2000\nlisten echo\n bind :80\n server echo 127.0.0.1:8080\n"), 0o600))
		unit := fmt.Sprintf("[Service]\nType=notify\nKillMode=mixed\nSuccessExitStatus=143\nRestart=%s\nExecStart=%s -Ws -f %s.cfg\n", restart, hurried+haproxy, n.dir)
		if d.keepalived != nil {
			d.keepalived.tracked = func(n *node) string { return n.dir + ".down" }
			for key, down := range map[string]int{"ExecStartPost": 0, "ExecStop": 1} {
				unit += fmt.Sprintf("%s=/bin/sh -c 'echo %d 1<>%s'\n", key, down, d.keepalived.tracked(n))
			}
		}
		n.config += "track: [{" + strings.Join(append([]string{"unit: haproxy.service", "at_once: true"}, keys...), ", ") + "}]\n"
		d.managers[n] = n.startManager()
		d.managers[n].write("haproxy.service", unit)
		d.managers[n].systemctl("start haproxy")
	}
}

// killProxy kills haproxy's main process, and tells keepalived as early as track_process could.
func (d *duellist) killProxy(n *node) {
	out, err := d.managers[n].command("show", "--value", "--property=MainPID", "haproxy").Output()
	must(d.t, err)
	pid, _ := strconv.Atoi(strings.TrimSpace(string(out)))
	if pid <= 0 {
		d.t.Fatalf("haproxy on %s has the process id %q", n.name, out)
	}
	must(d.t, syscall.Kill(pid, syscall.SIGKILL))
	if d.keepalived != nil {
		must(d.t, os.WriteFile(d.keepalived.tracked(n), []byte("1\n"), 0o600))
	}
}

// prepare starts the probe and the client.
func (d *duellist) prepare() {
	p := d.lab
	p.runIn(d.client, "ip", "neighbour", "flush", "all") // no run pays for the one before
	if p.nodes[0].keys["cluster.ask_neighbors"] != "" {  // a host that has returned knows none
		p.meet("10.9.0.51")
	}
	p.probe = p.newProbe(pairVIP)
	d.come = p.newcomers(d.client, newcomerInterval, netip.MustParseAddrPort(pairVIP+":80"))
	var owner *node
	p.await("an owner", func() error { owner = d.owner(); return unless(owner != nil, "there is none") }) // a stall may have ended it
	p.awaitServing(owner)
	d.come.awaitServed(p, time.Now())
}

func (d *duellist) begin(what event) {
	p, a := d.lab, d.owner()
	d.struck = time.Now()
	switch what {
	case firewalled:
		d.mend = p.firewall()
	case killedUnit:
		d.strike(kill9, a)
		// The unit of ipvs-ha has this command as ExecStopPost, and that of keepalived has none.
		if d.keepalived == nil {
			p.runIn(a.ns, a.binary(), "release", "--config", a.dir+".yaml")
		}
		d.mend = func() { d.heal(kill9, a) }
	case oneWayLoss:
		d.mend = ownerUnheard(p, a, p.others(a)[0])
	case hostLoss, secondLoss:
		d.strike(hostLoss, a)
		d.mend = func() { // the daemon starts anew, as after a power cut
			d.strike(kill9, a)
			d.heal(hostLoss, a)
			d.heal(kill9, a)
		}
	case stoppedProxy, deadProxy, revivedProxy:
		if what == stoppedProxy {
			d.managers[a].systemctl("stop haproxy")
		} else {
			d.killProxy(a)
		}
		d.mend = func() { d.managers[a].systemctl("start haproxy") }
	default:
		d.strike(what, a)
		d.mend = func() { d.heal(what, a) }
	}
}

// endDuel ends the fault, and records the results.
func endDuel(what event, all ...*duellist) {
	rounds := make([]outcome, len(all))
	for i, d := range all {
		served := d.come.awaitServed(d.lab, time.Now())
		rounds[i].gap, _ = d.come.gap(d.struck, served)
		d.mend()
	}
	for i, d := range all {
		d.come.close()
		d.awaitWhole()
		probe := d.lab.probe
		probe.Close()
		_, rounds[i].overlap = probe.moves()
		d.rounds[what] = append(d.rounds[what], rounds[i])
	}
}

// twoOwners returns the number of runs with two owners.
func (d *duellist) twoOwners(what event) (runs int) {
	for _, r := range d.rounds[what] {
		if r.overlap > 0 {
			runs++
		}
	}
	return runs
}

func printIdle(title string, all []*duellist) {
	fmt.Printf("\n| %s | active | standby |\n|---|---|---|\n", title)
	for _, d := range all {
		shares := idleShares(d.lab)
		fmt.Printf("| %s | %.2f %% | %.2f %% |\n", d.title, shares[0], shares[1])
	}
}

func printDuel(b *testing.B, events []event, all ...*duellist) {
	var rows strings.Builder
	for _, what := range events {
		for _, d := range all {
			if runs := len(d.rounds[what]); runs > 0 {
				median, worst := gapsOf(d.rounds[what])
				fmt.Fprintf(&rows, "| %s | %s | %d | %d ms | %d ms | %d |\n", what, d.title, runs, median.Milliseconds(), worst.Milliseconds(), d.twoOwners(what))
			}
		}
	}
	printHeading(b)
	fmt.Printf("| fault | system | runs | gap: median | worst | runs with two owners |\n|---|---|---|---|---|---|\n%s\n", &rows)
}
