package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const sshPort = 22

// programs has the listeners of the tracked processes and units, and the sockets of all programs on this host.
type programs struct {
	cfg       *configs.Config
	listeners []track.Listener
	sockets   []host.Socket
	// served has the ports on which a program has had clients.
	served []netip.AddrPort
}

// reaches reports whether s gets the packets to a local address.
func reaches(a netip.Addr, s host.Socket) bool {
	bound := s.Local.Addr()
	return bound == a || bound.IsUnspecified() && (bound.Is4() == a.Is4() || s.DualStack)
}

// listens reports whether any program takes the TCP connections to a local address.
func (p programs) listens(at netip.AddrPort) bool {
	return slices.ContainsFunc(p.sockets, func(s host.Socket) bool {
		return s.Protocol == unix.IPPROTO_TCP && s.Local.Port() == at.Port() && reaches(at.Addr(), s)
	})
}

// ports returns the ports of a VIP on which the tracked programs listen, and others that may be meant for its clients.
func (p programs) ports(vip netip.Addr, group string, n *network) (tracked, possible []ipvs.ServiceKey) {
	counts := func(groups ipvs.GroupNames) bool { return groups.IsZero() || groups.Has(group) }
	key := func(udp bool, at netip.AddrPort) ipvs.ServiceKey {
		return ipvs.ServiceAt(either(udp, ipvs.UDP, ipvs.TCP), netip.AddrPortFrom(vip, at.Port()))
	}
	for _, l := range p.listeners {
		if counts(l.Groups) && reaches(vip, host.Socket{Local: l.Address}) {
			tracked = append(tracked, key(l.UDP, l.Address))
		}
	}
	// A check may ask a port for statistics, so the other sockets of that cgroup are possible. Beside a program
	// with unknown sockets, all are.
	checked, unknown := map[uint64]bool{}, false
	for _, o := range p.cfg.Track {
		switch name := cmp.Or(o.Process, o.Unit); {
		case o.Invert || !counts(o.Groups):
		case name != "" || o.Check.Exec != nil:
			unknown = unknown || !slices.ContainsFunc(p.listeners, func(l track.Listener) bool { return l.Program == name })
		case o.Address.Port() != 0:
			_, local := n.route(o.Address.Addr())
			for _, s := range p.sockets {
				asked := local && s.Protocol == unix.IPPROTO_TCP && s.Local.Port() == o.Address.Port()
				if asked && reaches(vip, s) {
					tracked = append(tracked, key(false, s.Local))
				}
				checked[s.Cgroup] = checked[s.Cgroup] || asked
			}
		}
	}
	hosts := []uint16{sshPort, uint16(p.cfg.Cluster.Port), uint16(p.cfg.Cluster.GossipPort), p.cfg.API.Listen.Port(), p.cfg.API.Metrics.Port()}
	for _, s := range p.sockets {
		related := (unknown || checked[s.Cgroup]) && !slices.Contains(hosts, s.Local.Port())
		if s.Local.Addr() == vip || related && reaches(vip, s) {
			possible = append(possible, key(s.Protocol == unix.IPPROTO_UDP, s.Local))
		}
	}
	slices.SortFunc(tracked, func(a, b ipvs.ServiceKey) int {
		return cmp.Or(cmp.Compare(a.Port, b.Port), cmp.Compare(a.Protocol, b.Protocol))
	})
	return slices.Compact(tracked), possible
}

// closedVIPs returns a note about the VIPs without a service on which no client reaches any port of a tracked program.
// One closed port is a fault only if it has had clients, because nothing else tells it from a port for administrators.
func (w *Watcher) closedVIPs(h *filter, p programs) []fault.Fault {
	table, n := w.cfg.Table(), h.complete()
	outer, own, audience := n.outer(), w.vipLinks(), w.audience(n)
	balanced := map[netip.Addr]bool{}
	for s := range table.Services() {
		balanced[s.Key.Addr] = true
	}
	lost, lostVIPs := w.closedToClients(h, p, n)
	var closed tally
	for _, v := range table.AllVIPs() {
		vip := v.Prefix.Addr()
		if lostVIPs[vip] || balanced[vip] || balanced[netip.Addr{}] || h.work > maxWork { // a service for a mark may have any address
			continue
		}
		h.clients = audience.of(vip, own(vip), nil)
		links := entrances(own(vip), outer)
		judge := func(key ipvs.ServiceKey) ruleset.Judgement { return h.judgeProgram(key, links) }
		open := func(key ipvs.ServiceKey) bool { // or a rule may redirect another port to it
			return judge(key).Fate != ruleset.Dropped || judge(ipvs.ServiceKey{Protocol: key.Protocol, Addr: vip}).Fate == ruleset.Diverted
		}
		tracked, possible := p.ports(vip, table.GroupName(vip), n)
		if len(tracked) == 0 || slices.ContainsFunc(slices.Concat(tracked, possible), open) {
			continue
		}
		var holes []hole
		for _, key := range tracked {
			if key.Port == tracked[0].Port { // a higher one may be for administrators
				holes = widen(holes, netip.Addr{}, key, judge(key).Place)
			}
		}
		at, ports := holes[0].at, portsText(shorten.Names(tracked, len(tracked), portName))
		h.clients = nil
		admitsSome := slices.ContainsFunc(tracked, open)
		closed.add(table, fault.Fault{
			Code: fault.VIPPortsClosed, Subject: fault.Subject{Address: vip}, Object: "vip " + vip.String(),
			Message: fmt.Sprintf("%s drops new connections to the tracked program's %s (%s)", ownerOf(at, Opening), ports, at) + either(admitsSome, noClients, ""),
			Remedy:  fmt.Sprintf("open each port that clients need; for port %d, %s", tracked[0].Port, admit(holes)),
		})
	}
	if closed.count == 0 {
		return lost
	}
	return append(lost, closed.fault())
}

// closedToClients returns a fault about the ports that have had clients, and that now admit nobody, with their VIPs. A port
// on which no program listens any more may have been retired.
func (w *Watcher) closedToClients(h *filter, p programs, n *network) ([]fault.Fault, map[netip.Addr]bool) {
	table, own := w.cfg.Table(), w.vipLinks()
	// The clients of a port may have been this host's containers.
	links := n.addressed(func(ruleset.Link) bool { return false })
	var closed tally
	vips := map[netip.Addr]bool{}
	for _, at := range p.served {
		vip, key := at.Addr(), ipvs.ServiceAt(ipvs.TCP, at)
		if vips[vip] || h.work > maxWork || !p.listens(at) {
			continue
		}
		j := h.judgeProgram(key, entrances(own(vip), links))
		if j.Fate != ruleset.Dropped {
			continue
		}

		vips[vip] = true
		holes := widen(nil, netip.Addr{}, key, j.Place)
		closed.add(table, fault.Fault{
			Code: fault.ServedPortClosed, Subject: fault.Subject{Address: vip}, Object: "vip " + vip.String(),
			Message: fmt.Sprintf("%s drops new connections to port %d, which has had clients (%s)", ownerOf(j.Place, Opening), at.Port(), j.Place),
			Remedy:  fmt.Sprintf("%s; if the port is retired, run: ipvs-ha forget %s", admit(holes), at),
		})
	}

	if closed.count == 0 {
		return nil, nil
	}
	return []fault.Fault{closed.fault()}, vips
}

// judgeProgram judges the first packet of a connection to a program's port.
func (h *filter) judgeProgram(key ipvs.ServiceKey, links []ruleset.Link) ruleset.Judgement {
	return h.judge(ruleset.Packet{
		Way: ruleset.ToProgram, IPv6: key.Addr.Is6(), Protocol: uint8(key.Protocol), To: key.Addr, ToPort: key.Port, Flags: ruleset.SYN, State: ruleset.New,
	}, links)
}
