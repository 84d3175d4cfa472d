package firewall

import (
	"cmp"
	"fmt"
	"maps"
	"net"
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

// listens reports whether any program takes the TCP connections to a local address.
func (p programs) listens(at netip.AddrPort) bool {
	return slices.ContainsFunc(p.sockets, func(s host.Socket) bool { return s.ListensAt(at) })
}

// ports returns the ports of a VIP on which the tracked programs listen, and others that may be meant for its clients.
func (p programs) ports(vip netip.Addr, group string, n *network) (tracked, possible []ipvs.ServiceKey) {
	counts := func(groups ipvs.GroupNames) bool { return groups.IsZero() || groups.Has(group) }
	key := func(udp bool, at netip.AddrPort) ipvs.ServiceKey {
		return ipvs.ServiceAt(either(udp, ipvs.UDP, ipvs.TCP), netip.AddrPortFrom(vip, at.Port()))
	}
	for _, l := range p.listeners {
		if counts(l.Groups) && (host.Socket{Local: l.Address}).Reaches(vip) {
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
				if asked && s.Reaches(vip) {
					tracked = append(tracked, key(false, s.Local))
				}
				checked[s.Cgroup] = checked[s.Cgroup] || asked
			}
		}
	}
	hosts := []uint16{sshPort, uint16(p.cfg.Cluster.Port), uint16(p.cfg.Cluster.GossipPort), p.cfg.API.Listen.Port(), p.cfg.API.Metrics.Port()}
	for _, s := range p.sockets {
		related := (unknown || checked[s.Cgroup]) && !slices.Contains(hosts, s.Local.Port())
		if s.Local.Addr() == vip || related && s.Reaches(vip) {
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
func (d door) closedVIPs(p programs) []fault.Fault {
	balanced := map[netip.Addr]bool{}
	for s := range d.table.Services() {
		balanced[s.Key.Addr] = true
	}
	lost, lostVIPs := d.closedToClients(p)

	open := func(key ipvs.ServiceKey) bool { // or a rule may redirect another port to it
		anyPort := ipvs.ServiceAt(key.Protocol, netip.AddrPortFrom(key.Addr, 0))
		return d.knock(key, nil).Fate != ruleset.Dropped || d.knock(anyPort, nil).Fate == ruleset.Diverted
	}
	openToSome := func(key ipvs.ServiceKey) bool {
		return d.judgeOn(d.first(key, nil), entrances(d.own(key.Addr), d.outer)).Fate != ruleset.Dropped
	}
	var closed tally
	for _, v := range d.table.AllVIPs() {
		vip := v.Prefix.Addr()
		if lostVIPs[vip] || balanced[vip] || len(d.marked) > 0 || d.work > maxWork { // a service for a mark may have any address
			continue
		}
		tracked, possible := p.ports(vip, d.table.GroupName(vip), d.network)
		if len(tracked) == 0 || slices.ContainsFunc(slices.Concat(tracked, possible), open) {
			continue
		}

		var holes []hole
		for _, key := range tracked {
			if key.Port == tracked[0].Port { // a higher one may be for administrators
				holes = widen(holes, netip.Addr{}, key, d.knock(key, nil).Place)
			}
		}
		at, ports := holes[0].at, portsText(shorten.Names(tracked, len(tracked), portName))
		message := fmt.Sprintf("%s drops new connections to the tracked program's %s (%s)", ownerOf(at, Opening), ports, at)
		closed.add(d.table, fault.Fault{
			Code: fault.VIPPortsClosed, Subject: subjectOf(tracked), Object: "vip " + vip.String(),
			Message: message + either(slices.ContainsFunc(tracked, openToSome), noClients, ""),
			Remedy:  fmt.Sprintf("open each port that clients need; for port %d, %s", tracked[0].Port, admit(holes)),
		})
	}
	return append(lost.faults(), closed.faults()...)
}

// closedToClients finds the ports that have had clients, and that now admit nobody, with their VIPs. A port on which no
// program listens any more may have been retired.
func (d door) closedToClients(p programs) (closed tally, vips map[netip.Addr]bool) {
	vips = map[netip.Addr]bool{}
	shut := map[ipvs.ServiceKey]ruleset.Place{}
	for _, at := range p.served {
		if key := ipvs.ServiceAt(ipvs.TCP, at); d.work <= maxWork && p.listens(at) {
			if j := d.shut(d.first(key, nil)); j.Fate == ruleset.Dropped {
				shut[key] = j.Place
			}
		}
	}

	all := slices.SortedFunc(maps.Keys(shut), ipvs.ServiceKey.Compare)
	for _, first := range all {
		if vips[first.Addr] {
			continue
		}
		vips[first.Addr] = true

		at := shut[first]
		ports := slices.DeleteFunc(slices.Clone(all), func(key ipvs.ServiceKey) bool { return key.Addr != first.Addr || shut[key] != at })
		var holes []hole
		for _, key := range ports[:min(len(ports), maxAdmitted)] {
			holes = widen(holes, netip.Addr{}, key, at)
		}
		named := portsText(shorten.Names(ports, len(ports), portNumber)) + either(len(ports) == 1, ", which has", ", which have")
		retired := netip.AddrPortFrom(first.Addr, first.Port)
		closed.add(d.table, fault.Fault{
			Code: fault.ServedPortClosed, Subject: subjectOf(ports), Object: "vip " + first.Addr.String(),
			Message: fmt.Sprintf("%s drops new connections to %s had clients (%s)", ownerOf(at, Opening), named, at),
			Remedy:  fmt.Sprintf("%s; if the port is retired, run: ipvs-ha forget %s", admit(holes), retired),
		})
	}
	return closed, vips
}

func portNumber(key ipvs.ServiceKey) string { return fmt.Sprint(key.Port) }

// subjectOf returns the subject for some ports of one VIP. It has the TCP ports, or else the first one.
func subjectOf(ports []ipvs.ServiceKey) fault.Subject {
	subject := fault.Subject{Address: ports[0].Addr, Ports: ports[0]}
	tcp := slices.DeleteFunc(slices.Clone(ports), func(key ipvs.ServiceKey) bool { return key.Protocol != ipvs.TCP })
	numbers := shorten.Join(tcp, ",", portNumber)
	if list, err := ipvs.ParseServiceKey("tcp://" + net.JoinHostPort(subject.Address.String(), numbers)); err == nil {
		subject.Ports = list
	}
	return subject
}
