package conns

import (
	"bufio"
	"cmp"
	"io"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// listFile lists the entries in the network namespace of the calling thread.
const listFile = "/proc/thread-self/net/ip_vs_conn"

// A lister supplements the lines of listFile with data from the virtual service table. It cannot determine how
// the kernel shifts TCP sequence numbers, nor whether it has assigned an entry to a destination. An entry
// whose destination is new may be older than the destination, and counts as not assigned.
type lister struct {
	table ipvs.Table
	known ipvs.Table                       // the services as of the last read
	marks map[netip.AddrPort]*ipvs.Service // firewall-mark services by destination; the lowest mark wins
}

func newLister(table, known ipvs.Table) *lister {
	l := &lister{table, known, map[netip.AddrPort]*ipvs.Service{}}
	for s := range table.Services() { // services with a mark come last, in the order of the marks
		if s.Key.FWMark == 0 {
			continue
		}
		for _, d := range s.Destinations {
			if l.marks[d.Addr] == nil {
				l.marks[d.Addr] = s
			}
		}
	}
	return l
}

// each calls the given function for every entry in list. The list has the format of listFile, and
// starts with a header line.
func (l *lister) each(list io.Reader, each func(*Connection) error) error {
	var c Connection
	lines := bufio.NewScanner(list)
	lines.Scan()
	for lines.Scan() {
		p, err := ipvs.ParseConnection(lines.Text())
		if err != nil {
			return err
		}
		c = l.complete(p)
		if err := each(&c); err != nil {
			return err
		}
	}
	return lines.Err()
}

func (l *lister) complete(p ipvs.Connection) Connection {
	c := Connection{
		Protocol: uint8(p.Transport()), Client: p.Client, Virtual: p.Virtual, Server: p.Server,
		Left: uint32(p.Expires), Engine: p.Engine, Data: []byte(p.Data),
	}
	named := func(s state) bool { return s.name == p.State }
	states := statesOf(p.Transport())
	if p.Template() {
		if number := slices.IndexFunc(templateStates, named); number >= 0 {
			c.Flags, states = Template, templateStates
		} else {
			c.Flags = NoClientPort
		}
	}
	if number := slices.IndexFunc(states, named); number >= 0 {
		c.State, c.Timeout = uint16(number), l.timeout(p.Transport(), states[number])
		if !states[number].active {
			c.Flags |= Inactive
		}
	}
	service, destination := l.owner(p)
	if service != nil {
		c.Mark = service.Key.FWMark
		if c.Flags&Template != 0 {
			c.Timeout = uint32(service.Persistence.Timeout)
		}
		c.Unbound = !l.knew(service, destination)
	}
	c.Flags |= Flag(destination.Forward) & methods
	if destination.Forward != ipvs.Masq {
		c.Flags |= NoOutput
	}
	return c
}

// owner returns the service that p belongs to, or nil, and its destination.
func (l *lister) owner(p ipvs.Connection) (*ipvs.Service, ipvs.Destination) {
	service := p.Service(l.table)
	portless := netip.AddrPortFrom(p.Server.Addr(), 0)
	if service == nil {
		service = cmp.Or(l.marks[p.Server], l.marks[portless])
	}
	if service == nil {
		return nil, ipvs.Destination{}
	}
	destination, ok := service.Destination(p.Server)
	if !ok {
		destination, _ = service.Destination(portless)
	}
	return service, destination
}

// knew reports whether the service had the destination at the last read.
func (l *lister) knew(s *ipvs.Service, d ipvs.Destination) bool {
	former := l.known.Service(s.Key)
	if former == nil {
		return false
	}
	_, ok := former.Destination(d.Addr)
	return ok
}

// timeout returns how many seconds a connection in state s lives without a packet.
func (l *lister) timeout(p ipvs.Protocol, s state) uint32 {
	set := l.table.Timeouts()
	var changed ipvs.Seconds
	switch {
	case p == ipvs.TCP && s.name == "ESTABLISHED":
		changed = set.TCP
	case p == ipvs.TCP && s.name == "FIN_WAIT":
		changed = set.TCPFin
	case p == ipvs.UDP && s.name == "UDP":
		changed = set.UDP
	}
	return cmp.Or(uint32(changed), s.timeout)
}
