package e2e_test

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// A rollout is a lab whose directors run haproxy under systemd.
type rollout struct {
	*duellist
	group     string
	directors []*node
}

// newRollout starts haproxy and the agents, which track these entries. restart is the unit's Restart.
// The VIP is in group.
func newRollout(b *testing.B, nodes option, group, restart, track string, change func(*rollout)) *rollout {
	l := newLab(b, nodes, owning(vipsOnly), withoutServices)
	r := &rollout{duellist: &duellist{lab: l, client: l.prefix + "c2", managers: map[*node]manager{}}, group: group}
	l.host(r.client, "10.9.0.51")
	l.mountCgroups()
	for _, n := range l.nodes {
		if !strings.HasPrefix(n.name, "w") {
			r.directors = append(r.directors, n)
		}
	}
	r.proxy(restart)
	for _, n := range l.nodes {
		n.config, _, _ = strings.Cut(n.config, "track:")
	}
	for _, n := range r.directors {
		n.config += "track: [" + track + "]\n"
	}
	if change != nil {
		change(r)
	}
	l.startAll()
	add := []string{"vip", "add", pairVIP}
	if group != "default" {
		add = append(add, "--group", group, "--one-owner")
	}
	l.awaitLeader().awaitAnswer(0, "", add...)
	r.awaitChecks()
	r.directors[0].awaitAnswer(0, "", "transfer", "d1", "--group", group)
	l.probe = l.newProbe(pairVIP)
	r.come = l.newcomers(r.client, 5*time.Millisecond, netip.MustParseAddrPort(pairVIP+":80"))
	r.come.awaitServed(l, time.Now())
	return r
}

func (r *rollout) awaitChecks() {
	for _, n := range r.directors {
		n.awaitCheck()
	}
}

// gapOf returns the longest time for which clients were refused because of fault.
func (r *rollout) gapOf(fault func()) time.Duration {
	struck := time.Now()
	fault()
	done := time.Now()
	r.awaitWithin(2*time.Minute, "service", func() error {
		r.come.mu.Lock()
		defer r.come.mu.Unlock()
		all := r.come.served[r.come.to[0]]
		served := all[len(all)-1]
		return unless(served.Sub(done) > 100*time.Millisecond, "none since %v", served)
	})
	_, gap := r.come.gap(struck, time.Now())
	return gap
}

// roll restarts each director, the owner last, and goes on as soon as status --check passes everywhere. It returns the gap
// that each stop of haproxy has caused, in ms.
func (r *rollout) roll(restart func(*node)) (gaps []int64) {
	owner := r.node(r.probe.awaitOwner(r.lab, "nobody"))
	for _, n := range r.part(r.directors...).others(owner) {
		gaps = append(gaps, r.gapOf(func() { r.managers[n].systemctl("stop haproxy") }).Milliseconds())
		restart(n)
		r.awaitChecks()
	}
	gaps = append(gaps, r.gapOf(func() { r.managers[owner].systemctl("stop haproxy") }).Milliseconds())
	restart(owner)
	r.awaitChecks()
	return gaps
}

// startProxy starts haproxy when its stop has been noticed.
func (r *rollout) startProxy(n *node) {
	r.await("a fault of "+n.name, func() error {
		s, err := n.sees(n)
		return unless(err == nil && !s.Eligible, "%v", err)
	})
	r.managers[n].systemctl("start haproxy")
}

// restartHost also restarts the agent.
func (r *rollout) restartHost(n *node) {
	n.kill(syscall.SIGTERM)
	r.managers[n].systemctl("start haproxy")
	n.start()
}

const (
	unitAtOnce = "{unit: haproxy.service, at_once: true}"
	proxyPort  = `{tcp: "127.0.0.1:80"}`
)

// BenchmarkRollingRestart prints the clients' gap at each step of b.N rolling restarts of haproxy.
func BenchmarkRollingRestart(b *testing.B) {
	netlab.RealTime(b)
	for _, c := range []struct {
		name         string
		nodes        formation
		group, track string
		restart      func(*rollout, *node)
	}{
		{"pair", aPair, "default", unitAtOnce, (*rollout).startProxy},
		{"three", threeNodes, "default", unitAtOnce, (*rollout).startProxy},
		{"group", aPair, "web", unitAtOnce, (*rollout).startProxy},
		{"agents", aPair, "default", unitAtOnce, (*rollout).restartHost},
		{"agents_of_a_group", aPair, "web", unitAtOnce, (*rollout).restartHost},
		{"unit_and_port", aPair, "default", unitAtOnce + ", " + proxyPort, (*rollout).startProxy},
		{"waiting", aPair, "default", "{unit: haproxy.service}", (*rollout).startProxy},
		{"port", aPair, "default", proxyPort, (*rollout).startProxy},
	} {
		b.Run(c.name, func(b *testing.B) {
			r := newRollout(b, c.nodes, c.group, "no", c.track, nil)
			var gaps [][]int64
			for b.Loop() {
				time.Sleep(4 * time.Second) // an owner whose program keeps failing would no longer hurry
				gaps = append(gaps, r.roll(func(n *node) { c.restart(r, n) }))
			}
			fmt.Printf("%s: gaps in ms: %v\n", c.name, gaps)
			if _, overlap := r.probe.moves(); overlap > 0 {
				b.Error("the VIP had two owners")
			}
		})
	}
}

// BenchmarkFailedStart prints the clients' gap when a program that follows the VIP crashes soon after its start, and cannot
// start on the standby.
func BenchmarkFailedStart(b *testing.B) {
	netlab.RealTime(b)
	for _, group := range []string{"default", "web"} {
		b.Run(group, func(b *testing.B) {
			r := newRollout(b, aPair, group, "no", "{unit: haproxy.service, owner_only: true, groups: ["+group+"]}", (*rollout).followVIP)
			d1, d2 := r.nodes[0], r.nodes[1]
			for _, n := range []*node{d2, d1} {
				r.awaitChecks()
				n.awaitAnswer(0, "", "transfer", n.name, "--group", group)
			}
			time.Sleep(4 * time.Second)
			must(b, os.WriteFile(d2.dir+".cfg", []byte("broken\n"), 0o600))
			fmt.Printf("%s: gap: %v\n", group, r.gapOf(func() { r.killProxy(d1) }).Round(time.Millisecond))
		})
	}
}

// followVIP lets hooks start and stop haproxy.
func (r *rollout) followVIP() {
	for _, n := range r.directors {
		r.managers[n].systemctl("stop haproxy")
		systemctl := "/usr/bin/env, XDG_RUNTIME_DIR=" + r.managers[n].dir + ", systemctl, --user"
		hooks := fmt.Sprintf("active: [%s, start, haproxy], standby: [%[1]s, stop, haproxy]", systemctl)
		if r.group != "default" {
			hooks = fmt.Sprintf("groups: {%s: {%s}}", r.group, hooks)
		}
		n.config += fmt.Sprintf("checks: {socket: %s.checker}\nhooks: {%s, wait_for_standby: 10s}\n", n.dir, hooks)
		n.configure()
		n.checker()
	}
}
