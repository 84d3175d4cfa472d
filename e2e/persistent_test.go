package e2e_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// TestPersistentClients gives persistent clients long and short sessions amid seeded drains, failed servers and moves.
// Each connection must get the server that one director would have given it, no session may break, and no template may
// stay too long. For more seeds: make persistence-test
func TestPersistentClients(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("IPVS_HA_SEED"), "1"), 10, 64)
	must(t, err)
	r := startStickyRun(t, seed)
	actions := []func(){
		r.transferAny, r.transferAny, r.toggleDrain, r.toggleDrain, r.toggleFailure, r.toggleFailure,
		r.roundTrip(r.toggleDrain), r.roundTrip(r.toggleFailure), r.outlastTemplates,
		r.unplugOwner, r.rebootOwner, r.rebootStandby,
	}
	r.plot.Shuffle(len(actions), func(i, j int) { actions[i], actions[j] = actions[j], actions[i] })
	go r.chatter(t.Context(), stickyBeat)
	r.live(5 * time.Second)
	for _, act := range actions {
		act()
		r.pause()
	}

	r.live(time.Until(r.reunion))
	for _, c := range r.clients {
		r.visit(c)
		r.leave(c, everyVisit)
	}
	r.note("%d connections; %d had only one right server, and %d changed their client's server", r.opened, r.decided, r.changes)
}

// A stickyRun is the lab of one seed.
type stickyRun struct {
	*lab
	plot    *rand.Rand // draws the table and the actions
	habits  *rand.Rand // draws for the clients, whose number of draws depends on timing
	began   time.Time
	groupOf [2]string // by family
	servers []*stickyServer
	clients []*stickyClient
	absent  *node
	busy    sync.Map // the keys are of type *stickyVisit

	reunion          time.Time // when the clients that travel come back
	unpluggedAt      time.Time // zero = no director is unplugged
	lastChange       time.Time // when a client last got another server
	decided, changes int
}

func drawOne[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

func drawSeconds(r *rand.Rand, of ...int) time.Duration {
	return time.Duration(drawOne(r, of...)) * time.Second
}

func (r *stickyRun) clock(at time.Time) string {
	return fmt.Sprintf("%.1f s", at.Sub(r.began).Seconds())
}

func (r *stickyRun) note(format string, args ...any) {
	r.t.Logf("%s: %s", r.clock(time.Now()), fmt.Sprintf(format, args...))
}

// holder returns the director that has the VIP of a family.
func (r *stickyRun) holder(family int) (owner *node) {
	vip := natAddress(family, 100).String()
	r.await("one director with "+vip, func() error {
		found := slices.DeleteFunc(r.others(r.absent), func(n *node) bool {
			return !slices.Contains(netlab.Addresses(n.ns, "eth0", netlink.FAMILY_ALL), vip)
		})
		owner = cmp.Or(found...)
		return unless(len(found) == 1, "%d have it", len(found))
	})
	return owner
}

func (r *stickyRun) awaitStandbys() { r.awaitOwners(r.groupOf[:]...) }

func (r *stickyRun) awaitService() {
	r.awaitEcho(r.client, pairVIP)
	r.awaitEcho(r.client, pairVIP6)
}

// awaitServers waits until all kernels show the drains and failures. Before that, the model cannot tell a client's server.
func (r *stickyRun) awaitServers() {
	for _, n := range r.nodes {
		k := n.kernel()
		r.await("weights on "+n.name, func() error { return r.checkWeights(k) })
		must(r.t, k.Close()) // it would keep the namespace alive after a reboot
	}
}

func (r *stickyRun) checkWeights(k *kernel.Client) error {
	services, err := k.Services(r.t.Context())
	for _, service := range services {
		if service.Persistence.Timeout == 0 {
			continue
		}
		list, err := k.Destinations(r.t.Context(), service.Key)
		if err != nil {
			return err
		}
		serves := func(a netip.Addr) bool {
			return slices.ContainsFunc(list, func(d ipvs.DestinationEntry) bool { return d.Addr.Addr() == a && d.Weight > 0 })
		}
		for _, s := range r.servers {
			weighted := serves(natAddress(0, s.number)) || serves(natAddress(1, s.number))
			if !serves(s.spare()) && weighted != s.takesNewClients() {
				return fmt.Errorf("%s in %s has weight: %t", s, service.Key, weighted)
			}
		}
	}
	return err
}

// rush lets the eager clients connect.
func (r *stickyRun) rush() {
	r.checkTemplates()
	for _, c := range r.clients {
		if c.eager {
			r.visit(c)
		}
	}
}

// pause follows each action. If it is short, the next move meets a repair.
func (r *stickyRun) pause() {
	r.rush()
	r.live(drawSeconds(r.plot, 0, 0, 1, 2, 3, 6))
}

// victim returns the server that has some trouble already, or else the untroubled one with the most clients.
func (r *stickyRun) victim(hasTrouble func(*stickyServer) bool) *stickyServer {
	if i := slices.IndexFunc(r.servers, hasTrouble); i >= 0 {
		return r.servers[i]
	}
	clients := map[*stickyServer]int{}
	for _, c := range r.clients {
		clients[c.bound()]++
	}
	untroubled := slices.DeleteFunc(slices.Clone(r.servers), func(s *stickyServer) bool { return !s.takesNewClients() })
	return slices.MaxFunc(untroubled, func(a, b *stickyServer) int { return clients[a] - clients[b] })
}

func (r *stickyRun) toggleDrain() {
	s := r.victim(func(s *stickyServer) bool { return s.drained })
	s.drained = !s.drained
	r.note("%s is drained: %t", s, s.drained)
	agent := r.holder(0).client()
	defer agent.Close()
	for family := range 2 {
		var err error
		d := ipvs.Drain{Address: natAddress(family, s.number)}
		if s.drained {
			_, err = agent.DrainServer(r.t.Context(), d)
		} else {
			_, err = agent.UndrainServer(r.t.Context(), d.Target())
		}
		must(r.t, err)
	}
	r.awaitServers()
}

func (r *stickyRun) toggleFailure() {
	s := r.victim(func(s *stickyServer) bool { return s.failed })
	s.failed = !s.failed
	r.note("%s fails: %t", s, s.failed)
	if s.failed {
		r.abandon(s)
		s.checked.kill()
	} else {
		s.checked.start()
	}
	r.awaitServers()
}

// abandon gives up the sessions and templates that even one director may drop with a failed server.
func (r *stickyRun) abandon(s *stickyServer) {
	there := func(v *stickyVisit) bool { return v.server == s }
	for _, c := range r.clients {
		if c.service.removes && c.service.troubled() {
			r.leave(c, there)
			c.current = slices.DeleteFunc(c.current, there)
			c.period = min(c.period, templateGrace)
		}
	}
}

func (r *stickyRun) transferAny() { r.transferAway(r.plot.IntN(2)) }

func (r *stickyRun) transferAway(family int) {
	r.transferTo(family, drawOne(r.plot, r.others(r.holder(family))...))
}

// roundTrip returns an action that toggles a trouble twice while another director serves.
func (r *stickyRun) roundTrip(toggle func()) func() {
	return func() {
		family := r.plot.IntN(2)
		first := r.holder(family)
		r.transferAway(family)
		for range 2 {
			toggle()
			r.pause()
		}
		r.transferTo(family, first)
	}
}

// transferTo moves a family's group while clients connect. It does not wait until the heir has caught up.
func (r *stickyRun) transferTo(family int, heir *node) {
	r.note("transfer of %s from %s to %s", r.groupOf[family], r.holder(family).name, heir.name)
	moving, stop := context.WithCancel(r.t.Context())
	defer stop()
	go r.chatter(moving, 100*time.Millisecond)
	agent := heir.client()
	defer agent.Close()
	done := make(chan error, 1)
	go func() { done <- agent.TransferGroup(r.t.Context(), r.groupOf[family], heir.name) }()
	eager := slices.DeleteFunc(slices.Clone(r.clients), func(c *stickyClient) bool { return !c.eager })
	for ; len(done) == 0; time.Sleep(100 * time.Millisecond) {
		r.visit(drawOne(r.habits, eager...))
	}
	must(r.t, <-done)
}

// outlastTemplates leaves a new owner alone until the copies that it began with would have expired. Some clients
// stay away until their templates must have ended, even if more moves follow.
func (r *stickyRun) outlastTemplates() {
	r.transferAny()
	r.live(2 * stickyBeat)
	for _, c := range r.clients {
		if c.travels {
			r.leave(c, everyVisit)
			r.reunion = time.Now().Add(stickyUDPTimeout + templateGrace + lateTimers)
			c.next = r.reunion
		}
	}
	r.live(templateGrace)
}

// unplugOwner brings a director back whose kernel has stale entries.
func (r *stickyRun) unplugOwner() {
	r.unpluggedAt = time.Now()
	r.lose(r.holder(r.plot.IntN(2)), "its cable", unplugged)
	r.unpluggedAt = time.Time{}
}

func (r *stickyRun) rebootOwner() { r.lose(r.holder(r.plot.IntN(2)), "power", r.reboot) }

func (r *stickyRun) rebootStandby() {
	r.lose(drawOne(r.plot, r.others(r.holder(0))...), "power", r.reboot)
}

// reboot cuts a director's power. It comes back with an empty kernel.
func (r *stickyRun) reboot(_ *lab, n *node) (boot func()) {
	r.net().Cable(n.ns, false)
	n.kill(syscall.SIGKILL)
	return func() {
		mac := r.net().MAC(n.ns, "eth0")
		r.net().RemoveHost(n.ns)
		r.namespace(n.ns)
		r.net().Link(r.bridge, n.ns, "eth0", mac, n.address+"/24", natAddress(1, 11+slices.Index(r.nodes, n)).String()+"/64")
		r.defaultRoutes(n.ns, "10.9.0.1", "2001:db8::1")
		r.equip(n)
		n.start()
	}
}

// changeDelay is how long a standby may need to learn that a client has got another server.
// With groups, it compares with the other directors in turn.
func (r *stickyRun) changeDelay() time.Duration {
	if r.groupOf[0] == api.DefaultGroup {
		return 5 * time.Second
	}
	return time.Second + 4*time.Second*time.Duration(len(r.nodes)-1)
}

// lose takes a director away for a while. It first waits for what the manual lets a failover lose.
func (r *stickyRun) lose(n *node, what string, strike func(*lab, *node) (heal func())) {
	time.Sleep(max(safeAge, time.Until(r.lastChange.Add(r.changeDelay()))))
	r.note("%s loses %s", n.name, what)
	heal := strike(r.lab, n)
	r.absent = n
	r.awaitService()
	r.rush()
	r.live(drawSeconds(r.plot, 1, 5, 15))
	r.note("%s returns", n.name)
	heal()
	r.absent = nil
	r.awaitStandbys()
	r.await("sync messages on every path", func() error { // a director is eligible before its link is open again
		s, err := n.status()
		for _, director := range s.Nodes {
			if slices.ContainsFunc(director.SyncPaths, func(p api.SyncPath) bool { return p.Problem != "" }) {
				return fmt.Errorf("%s: %+v", director.Name, director.SyncPaths)
			}
		}
		return err
	})
}
