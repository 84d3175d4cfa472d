package random

import (
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
)

// stories begin on a healthy cluster. Each undoes what repair does not know of.
var stories = []action{
	{"rejoin", 6, false, (*run).pair, rejoin},
	{"replace", 3, false, (*run).pair, replace},
	{"wrong-secret", 2, false, (*run).pair, wrongSecret},
	{"clone", 3, false, nil, clone},
	{"lose-disk", 2, false, notPair, loseDisk},
	{"remove", 3, false, notPair, remove},
	{"maintenance", 2, false, nil, maintenance},
	{"drain-voters", 4, false, func(r *run) bool { return r.size > 5 && r.primary == nil }, drainVoters},
	{"turn", 3, false, nil, takeTurn},
	{"restore", 1, false, nil, restore},
	{"foreign-holder", 3, false, nil, foreignHolder},
	{"owner-only-fault", 2, false, nil, ownerOnlyFault},
	{"route-conflict", 2, false, with("route"), routeConflict},
	{"cloud-denies", 4, false, func(r *run) bool { return r.has("cloud") && r.primary == nil }, cloudDenies},
}

func notPair(r *run) bool { return !r.pair() }

func anyHost(*host) bool { return true }

// otherDirector returns a director that is not h.
func (r *run) otherDirector(h *host) *host {
	return r.pick(r.where(func(o *host) bool { return o.director() && o != h }))
}

// recoverPair switches off half of a pair, and makes the other a cluster of one.
func (r *run) recoverPair() (survivor, lost *host) {
	lost = r.target(anyHost)
	survivor = r.otherDirector(lost)
	r.powerOff(lost)
	lost.standing = joining
	r.judge()
	r.await("recover succeeds", time.Second, func() bool {
		_, status := r.operate(survivor, "recover", "--dead", lost.name, "--yes")
		return status == 0
	})
	if r.rand.IntN(2) == 0 {
		r.judge()
	}
	return survivor, lost
}

// join starts a host, and usually kills it at some step of its admission.
func (r *run) join(survivor, h *host) {
	r.eye.excuse(true) // the guarantee is suspended until the survivor has a peer again
	r.start(h)
	switch step := oneOf(r, "voter", "voter", "listed", "any", "none"); step {
	case "none":
		return
	case "any":
		r.linger(4 * time.Second)
	default:
		r.await(h.name+" joins: "+step, 5*time.Millisecond, func() bool {
			var members []nodeStatus
			_ = survivor.getJSON("/v1/members", &members) // an error leaves the list empty
			n, listed := status{Nodes: members}.node(h)
			return listed && (n.Voter || step == "listed")
		})
	}
	r.stop(h, syscall.SIGKILL)
	r.judgeFor(2 * r.hold)
}

func rejoin(r *run) {
	survivor, lost := r.recoverPair()
	if r.rand.IntN(3) == 0 {
		r.wipe(lost)
	}
	r.join(survivor, lost)
}

// replace gives the survivor a new peer, and then boots the old one by mistake.
func replace(r *run) {
	survivor, old := r.recoverPair()
	old.standing = retired
	h := r.addHost(fmt.Sprint("d", len(r.hosts)+1))
	h.standing = joining
	r.configure(h)
	if r.primary == old {
		r.promote(h)
	}
	r.join(survivor, h)
	r.repair()
	r.judge()
	if r.rand.IntN(3) > 0 {
		r.stop(survivor, syscall.SIGTERM)
		r.judge()
	}
	r.start(old)
	r.judgeFor(12 * time.Second)
	r.powerOff(old)
}

// beginTurn returns when the host has its turn, which lasts until end is called.
func (r *run) beginTurn(h *host) (turn *process, end func()) {
	r.note("%s asks for a turn", h)
	flag := h.file("run/turn")
	turn = r.spawn(h, "turn", "--", "/bin/sh", "-c", `: >"$0"; while [ -e "$0" ]; do sleep 0.2; done`, flag)
	h.helpers = append(h.helpers, turn)
	r.await(h.name+" gets its turn", 100*time.Millisecond, func() bool { return exists(flag) })
	return turn, func() { r.must(os.Remove(flag)) }
}

// takeTurn restarts an agent, or reboots its host. Nobody undrains it afterwards.
func takeTurn(r *run) {
	h := r.target((*host).director)
	turn, end := r.beginTurn(h)
	r.stop(h, syscall.SIGTERM)
	if r.rand.IntN(2) == 0 {
		r.powerOff(h)
		return
	}
	r.start(h)
	end()
	r.await("the turn ends", 100*time.Millisecond, turn.ended)
}

func wrongSecret(r *run) {
	h := r.target(anyHost)
	turn, end := r.beginTurn(h)
	r.stop(h, syscall.SIGTERM)
	r.note("%s gets another secret", h)
	r.write(h.file("secret"), strings.ToUpper(secret))
	h.standing, h.drained, r.deaf = stranger, perhaps, true
	r.eye.excuse(true)
	r.start(h)
	end()
	r.judgeFor(12 * time.Second)
	turn.kill()
	r.stop(h, syscall.SIGTERM)
	r.write(h.file("secret"), secret)
	h.standing, r.deaf = member, false
}

// clone starts a host with a copy of another's data directory, sometimes before it can hear the original.
func clone(r *run) {
	original := r.target((*host).director)
	h := r.otherDirector(original)
	r.powerOff(h)
	r.judge()
	r.note("%s gets a copy of the data directory of %s", h, original)
	r.must(os.Rename(h.file("data"), h.file("own data")))
	r.pause(original, true)
	r.must(os.CopyFS(h.file("data"), os.DirFS(original.file("data"))))
	r.pause(original, false)
	h.standing = stranger
	r.boot(h)
	late := r.rand.IntN(3) == 0
	r.cable(h, !late)
	r.start(h)
	if late {
		r.linger(15 * time.Second)
		r.cable(h, true)
	}
	r.await("the copy exits", 100*time.Millisecond, h.agent.ended)
	if status := h.agent.ProcessState.ExitCode(); status != 5 {
		r.fail("the copy has exited with status %d, not 5", status)
	}
	r.powerOff(h)
	r.wipe(h)
	r.must(os.Rename(h.file("own data"), h.file("data")))
	h.standing = member
	r.judge()
}

func loseDisk(r *run) {
	h := r.target(anyHost)
	r.powerOff(h)
	r.wipe(h)
	h.standing = joining
	r.start(h)
	r.linger(4 * time.Second)
	r.stop(h, syscall.SIGKILL)
	r.judge()
}

// remove follows the manual, and then adds the host again as a new node.
func remove(r *run) {
	h := r.target(func(h *host) bool { return h != r.primary })
	if !h.witness {
		r.insist("drain", h.name)
		h.drained = yes
	}
	h.standing = retired
	r.writer.use(r.where((*host).answers))
	r.await(h.name+" is removed, and exits", time.Second, func() bool {
		r.try("members", "remove", h.name)
		return h.agent.ended()
	})
	h.agent = nil
	if log, _ := os.ReadFile(h.file("agent.log")); strings.Contains(string(log), "release --all") {
		r.release(h, "--all")
	} else if !h.witness {
		r.release(h)
	}
	r.judge()
	r.powerOff(h)
	r.wipe(h)
	h.standing = joining
}

func maintenance(r *run) {
	h := r.target((*host).director)
	r.insist("drain", h.name)
	h.drained = yes
	r.judge()
	r.stop(h, syscall.SIGTERM)
	r.powerOff(h)
	r.judgeFor(3 * r.hold)
}

// drainVoters drains and stops a majority of the voters, unless drain warns of that.
func drainVoters(r *run) {
	voters := func(among func(*host) bool) []*host {
		s := r.pick(r.where((*host).answers)).verdict()
		return r.where(func(h *host) bool { n, _ := s.node(h); return among(h) && (n.Voter || s.silent) })
	}
	chosen := voters((*host).director)
	chosen = chosen[:min(3, len(chosen))]
	warned := false
	for _, h := range chosen {
		warned = strings.Contains(r.insist("drain", h.name), "warning") || warned
		h.drained = yes
	}
	r.judge()
	if warned {
		return
	}
	r.await("the votes of drained directors move", time.Second, func() bool {
		return len(voters(func(h *host) bool { return slices.Contains(chosen, h) })) <= 1
	})
	for _, h := range chosen {
		r.stop(h, syscall.SIGTERM)
	}
	chosen[0].spare = true
	r.judge()
}

func restore(r *run) {
	file := r.hosts[0].file("backup")
	r.writer.use(nil)
	r.insist("backup", "--force", file)
	saved := maps.Clone(r.writer.known)
	r.writer.use(r.where((*host).answers))
	r.linger(4 * time.Second)
	r.writer.use(nil)
	r.insist("restore", file, "--yes", "--allow-deletes", "999", "--wait", "none")
	r.writer.known = saved
}

const foreignVIP = "10.77.0.150"

// foreignHolder adds a VIP that another program, such as keepalived, still holds on a member.
func foreignHolder(r *run) {
	h := r.target((*host).director)
	r.note("another program on %s has %s", h, foreignVIP)
	r.addAddress(h.ns, "eth0", foreignVIP+"/32")
	r.judge()
	r.insist("vip", "add", foreignVIP, "--wait", "none")
	r.trouble = "another program has a VIP"
	r.judgeFor(8*time.Second, rule{"a new VIP waits", 0, func(r *run, _ *view) error {
		if holders := r.where(func(h *host) bool { return h.has("eth0", foreignVIP) }); len(holders) > 1 {
			r.fail("two owners: %v have %s", holders, foreignVIP)
		}
		return nil
	}})
	r.note("the other program gives up the address")
	r.must(h.ns.AddrDel(r.link(h.ns, "eth0"), &netlink.Addr{IPNet: r.prefix(foreignVIP + "/32")}))
	r.trouble = ""
	r.judgeFor(r.hold, rule{"the new VIP is taken", patience, func(_ *run, v *view) error {
		if v.owner() == nil || !v.owner().has("eth0", foreignVIP) {
			return fmt.Errorf("the owners %v lack it", v.owners)
		}
		return nil
	}})
	r.deleteVIP(foreignVIP)
}

func (r *run) deleteVIP(address string) {
	r.await(address+" is deleted", time.Second, func() bool {
		r.try("vip", "delete", address, "--wait", "none")
		table, err := r.pick(r.where((*host).answers)).get("/v1/table")
		return err == nil && !strings.Contains(string(table), address)
	})
}

// ownerOnlyFault adds a VIP that no kernel takes. A director finds that out only when it is the owner.
func ownerOnlyFault(r *run) {
	const vip = "2001:db8::100"
	disableIPv6 := func(value string) {
		r.note("disable_ipv6=%s on all directors", value)
		for _, h := range r.where((*host).director) {
			r.sysctl(h.ns, "net.ipv6.conf.eth0.disable_ipv6", value)
		}
	}
	disableIPv6("1")
	r.insist("vip", "add", vip, "--force", "--wait", "none")
	r.trouble = "no director can take " + vip
	r.judgeFor(10 * time.Second)
	r.deleteVIP(vip)
	disableIPv6("0")
	r.trouble = ""
}

// routeConflict gives every director a route of its own in place of that of the VIP.
func routeConflict(r *run) {
	r.note("all directors get their own route to %s", routedNetwork)
	route := &netlink.Route{Dst: r.prefix(routedNetwork), Gw: net.ParseIP(frontAddress(clientNumber))}
	for _, h := range r.where((*host).director) {
		r.must(h.ns.RouteReplace(route))
	}
	r.unwell = true
	r.judgeFor(12 * time.Second)
	for _, h := range r.where((*host).director) {
		r.must(h.ns.RouteDel(route))
	}
	r.unwell = false
}

// cloudDenies sends the VIPs to a director that the cloud refuses.
func cloudDenies(r *run) {
	h := r.otherDirector(r.owner)
	r.note("the cloud refuses %s", h)
	r.write(h.file("denied"), "")
	h.denied = true
	r.try("transfer", h.name)
	r.judgeFor(12 * time.Second)
	r.must(os.Remove(h.file("denied")))
	h.denied = false
	// The director remembers the failure until it has shown that it works.
	r.stop(h, syscall.SIGTERM)
	r.start(h)
	r.insist("transfer", h.name)
}
