package random

import (
	"fmt"
	"maps"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
)

// unconfirmed makes a change that must be undone, whatever happens to a node meanwhile.
func unconfirmed(r *run) {
	const vip = "10.77.0.151"
	r.freezeTable()
	r.insist("vip", "add", vip, "--confirm", "3s", "--wait", "none")
	r.linger(3 * time.Second)
	restart(r, r.target(anyHost))
	r.writer.known[vip] = false
	r.judge()
	delete(r.writer.known, vip)
	r.frozen = false
}

func restore(r *run) {
	file := r.hosts[0].file("backup")
	r.writer.use(nil)
	r.insist("backup", "--force", file)
	saved, home := maps.Clone(r.writer.known), r.drift.home
	if hasTies(r) {
		r.sendDrifter(r.otherHome())
	}
	r.writer.use(r.where((*host).answers))
	r.linger(4 * time.Second)
	r.writer.use(nil)
	r.setDrift(drift{unsure: true})
	r.writer.known = nil // until the restore is acknowledged, the table may be either
	r.insist("restore", file, "--yes", "--allow-deletes", "999", "--wait", "none")
	r.setDrift(drift{home: home})
	r.writer.known = saved
}

const foreignVIP = "10.77.0.150"

// foreignHolder adds a VIP that another program, such as keepalived, still holds on a member.
func foreignHolder(r *run) {
	h := r.target((*host).director)
	r.note("another program on %s has %s", h, foreignVIP)
	r.network.Address(h.ns, "eth0", foreignVIP+"/32")
	r.judge()
	r.insist("vip", "add", foreignVIP, "--wait", "none")
	r.trouble, r.unowned = "another program has a VIP", true
	r.judgeFor(8*time.Second, rule{"a new VIP waits", 0, func(r *run, _ *view) error {
		if holders := r.where(func(h *host) bool { return h.has("eth0", foreignVIP) }); len(holders) > 1 {
			r.failGravely("two owners: %v have %s", holders, foreignVIP)
		}
		return nil
	}})
	r.note("the other program gives up the address")
	r.network.Change(h.ns, "eth0", func(link netlink.Link) error {
		return netlink.AddrDel(link, &netlink.Addr{IPNet: r.prefix(foreignVIP + "/32")})
	})
	r.trouble, r.unowned = "", false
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
			r.network.Sysctl(h.ns, "net.ipv6.conf.eth0.disable_ipv6="+value)
		}
	}
	disableIPv6("1")
	r.insist("vip", "add", vip, "--force", "--wait", "none")
	r.trouble, r.unowned = "no director can take "+vip, true
	r.judgeFor(10 * time.Second)
	r.deleteVIP(vip)
	disableIPv6("0")
	r.trouble, r.unowned = "", false
}

// routeConflict gives every director a route of its own in place of that of the VIP.
func routeConflict(r *run) {
	r.note("all directors get their own route to %s", routedNetwork)
	route := &netlink.Route{Dst: r.prefix(routedNetwork), Gw: net.ParseIP(frontAddress(clientNumber))}
	for _, h := range r.where((*host).director) {
		r.route(h.ns, netlink.RouteReplace, route)
	}
	r.unwell = true
	r.judgeFor(12 * time.Second)
	for _, h := range r.where((*host).director) {
		r.route(h.ns, netlink.RouteDel, route)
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
