package firewall

import (
	"fmt"
	"net"
	"net/netip"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// MaxClosures is the number of closures that a director reports, and that it is asked about.
const MaxClosures = 256

// A Closure is a port, or a range of ports, that may have clients, and to which this director's firewall admits none.
type Closure struct {
	Ports   ipvs.ServiceKey `json:"ports"`
	Message string          `json:"message"`
	Remedy  string          `json:"remedy"`
	// Hooked means that the address's group has a hook active or a FIFO here, which may open the ports.
	Hooked bool `json:"hooked,omitempty"`
}

// A door judges the first packets of clients, for any port of any address.
type door struct {
	*filter
	table    ipvs.Table
	network  *network
	outer    []ruleset.Link
	own      func(netip.Addr) ruleset.Link
	audience func() audience
	// marked has the families with a service for a mark, which may have any port.
	marked map[ipvs.Family]bool
}

func (w *Watcher) door(h *filter) door {
	n := h.complete()
	d := door{filter: h, table: w.cfg.Table(), network: n, outer: n.outer(), own: w.vipLinks(), marked: map[ipvs.Family]bool{}}
	d.audience = sync.OnceValue(func() audience { return w.audience(n) })
	for s := range d.table.Services() {
		if s.Key.FWMark != 0 {
			d.marked[s.Key.Family] = true
		}
	}
	return d
}

// serviceOf returns the service that has a port, or nil.
func (d door) serviceOf(port ipvs.ServiceKey) *ipvs.Service {
	return d.table.ServiceFor(port.Protocol, netip.AddrPortFrom(port.Addr, port.Port))
}

// first returns the first packet of a connection to a port, which s has unless it is nil. Port 0 stands for an unknown one.
func (d door) first(port ipvs.ServiceKey, s *ipvs.Service) ruleset.Packet {
	p := d.opening(s, port.Protocol, netip.AddrPortFrom(port.Addr, port.Port))
	if s == nil && !d.marked[port.Family] {
		p.Way = ruleset.ToProgram
	}
	return p
}

// shut judges p for every host, because the clients of a port may be members, or this host's containers.
func (d door) shut(p ruleset.Packet) ruleset.Judgement {
	return d.judgeOn(p, entrances(d.own(p.To), d.network.addressed(func(ruleset.Link) bool { return false })))
}

// knock judges the first packet of the clients of a port.
func (d door) knock(port ipvs.ServiceKey, s *ipvs.Service) ruleset.Judgement {
	var servers []ipvs.Destination
	if s != nil {
		servers = s.Destinations
	}

	own := d.own(port.Addr)
	d.clients = d.audience().of(port.Addr, own, servers)
	return d.judge(d.first(port, s), entrances(own, d.outer))
}

// closures returns a fault for each Closure among the ports that have had clients, those of the tracked programs, and
// those of the services, in that order.
func (d door) closures(p programs) (list []fault.Fault) {
	tried := map[ipvs.ServiceKey]bool{}
	tryPort := func(port ipvs.ServiceKey) {
		if tried[port] || d.work > maxNoteWork {
			return
		}
		tried[port] = true
		s := d.serviceOf(port)
		if j := d.knock(port, s); j.Fate == ruleset.Dropped {
			list = append(list, closure(port, port.Port, s, j.Place))
		}
	}

	for _, at := range p.served {
		tryPort(ipvs.ServiceAt(ipvs.TCP, at))
	}
	for _, v := range d.table.AllVIPs() {
		tracked, _ := p.ports(v.Prefix.Addr(), d.table.GroupName(v.Prefix.Addr()), d.network)
		for _, port := range tracked {
			tryPort(port)
		}
	}
	for s := range d.table.Services() {
		switch {
		case len(list) >= MaxClosures || d.work > maxNoteWork:
		case s.Key.IsList():
			for _, protocol := range s.Key.Protocols() {
				list = append(list, d.listClosures(s, protocol)...)
			}
		case s.Key.FWMark == 0:
			tryPort(s.Key)
		}
	}
	return list[:min(len(list), MaxClosures)]
}

// listClosures is closures for one protocol of a port list. Adjacent ports that one rule closes share a fault.
func (d door) listClosures(s *ipvs.Service, protocol ipvs.Protocol) (list []fault.Fault) {
	key := func(port uint16) ipvs.ServiceKey {
		return ipvs.ServiceAt(protocol, netip.AddrPortFrom(s.Key.Addr, port))
	}
	switch anyPort := d.knock(key(0), s); anyPort.Fate {
	case ruleset.Accepted:
		return nil
	case ruleset.Dropped:
		for _, r := range s.Key.PortRanges() {
			list = append(list, closure(key(r.First), r.Last, s, anyPort.Place))
		}
		return list
	}

	type run struct {
		ipvs.PortRange
		at ruleset.Place
	}
	var runs []run
	for _, port := range triedPorts(s.Key) {
		if d.work > maxNoteWork {
			break
		}
		j, last := d.knock(key(port), s), len(runs)-1
		switch {
		case j.Fate != ruleset.Dropped:
		case last >= 0 && runs[last].Last == port-1 && runs[last].at == j.Place:
			runs[last].Last = port
		default:
			runs = append(runs, run{ipvs.PortRange{First: port, Last: port}, j.Place})
		}
	}

	for _, r := range runs {
		list = append(list, closure(key(r.First), r.Last, s, r.at))
	}
	return list
}

// closure words the fault of the ports from first to last, which s has unless it is nil.
func closure(first ipvs.ServiceKey, last uint16, s *ipvs.Service, at ruleset.Place) fault.Fault {
	ports := selector{address: first.Addr.String(), protocol: first.Protocol.String(), port: first.Port, last: last, ipv6: first.Addr.Is6(), program: s == nil}
	key := first
	if several, err := ipvs.ParseServiceKey(ports.protocol + "://" + net.JoinHostPort(ports.address, ports.ports("-"))); err == nil {
		key = several
	}
	return fault.Fault{
		Code: fault.StandbyPortClosed, Subject: fault.Subject{Service: key},
		Message: fmt.Sprintf("%s drops new connections to %s (%s)", ownerOf(at, Opening), key, at), Remedy: admit([]hole{{ports, at}}),
	}
}

// Closures answers peers.Closures.
func (c *Comparer) Closures() (list []Closure) {
	table, hooks := c.watcher.cfg.Table(), c.cfg.Settings().Hooks
	for _, f := range c.closed.Notes() {
		hooked := hooks.ActsOnRise(table.GroupName(f.Service.Addr))
		list = append(list, Closure{Ports: f.Service, Message: f.Message, Remedy: f.Remedy, Hooked: hooked})
	}
	return list
}
