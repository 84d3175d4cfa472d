package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/internal/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/portcheck"
	"github.com/ipvs-ha/ipvs-ha/internal/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

const (
	maxProbed  = 1000 // destinations
	maxProbing = 32   // servers at the same time
	serverTime = 30 * time.Second
	dialTime   = 2500 * time.Millisecond // enough for a second SYN
)

// A use is a destination of a service.
type use struct {
	service *ipvs.Service
	ipvs.Destination
}

// ports returns the addresses of the service and of the server with which doctor tries u. A list has its first port.
func (u use) ports() (virtual, server netip.AddrPort) {
	k := u.service.Key
	if !k.IsList() {
		return netip.AddrPortFrom(k.Addr, k.Port), u.Addr
	}
	port := k.PortRanges()[0].First
	return netip.AddrPortFrom(k.Addr, port), netip.AddrPortFrom(u.Addr.Addr(), port)
}

// listens reports whether the server must accept TCP at that port. A range may have ports that are open only at times.
func (u use) listens() bool {
	k := u.service.Key
	return k.Has(ipvs.TCP) && (!k.IsList() || k.PortRanges()[0].First == k.PortRanges()[0].Last)
}

// servers sends each real server a first packet as a client's would arrive, and looks at the answer.
func (e *exam) servers(ctx context.Context) (l findings) {
	switch {
	case e.table == nil:
		l.beyond("", "that needs the table", withTable)
		return l
	case e.table.Destinations() == 0:
		return nil
	case !may(unix.CAP_NET_RAW):
		l.unchecked("", "sending packets as a director does needs CAP_NET_RAW", asRoot)
		return l
	}
	uses, left := map[netip.Addr][]use{}, maxProbed
	for s := range e.table.Services() {
		for _, d := range s.Destinations {
			if left--; left >= 0 {
				uses[d.Addr.Addr()] = append(uses[d.Addr.Addr()], use{s, d})
			}
		}
	}
	if left < 0 {
		l.beyond("", fmt.Sprintf("%d destinations after the first %d", -left, maxProbed), "name a table with the others with -f FILE")
	}
	hosts := slices.SortedFunc(maps.Keys(uses), netip.Addr.Compare)
	found, deadline := make([]findings, len(hosts)), time.Now().Add(serverTime)
	var group errgroup.Group
	group.SetLimit(maxProbing)
	for i, address := range hosts {
		group.Go(func() error {
			found[i] = e.server(ctx, address, uses[address], deadline)
			return nil
		})
	}
	_ = group.Wait() // none fails
	return alike(slices.Concat(l, slices.Concat(found...)))
}

// alike joins the checks that were left out for one reason.
func alike(all findings) (l findings) {
	const named = 3
	objects := map[int][]string{}
	for _, f := range all {
		i := slices.IndexFunc(l, func(o api.Fault) bool {
			return f.Code == string(fault.Unchecked) && o.Message == f.Message && o.Remedy == f.Remedy
		})
		if i < 0 {
			i, l = len(l), append(l, f)
		}
		if !slices.Contains(objects[i], f.Object) {
			objects[i] = append(objects[i], f.Object)
		}
	}
	for i, list := range objects {
		l[i].Object = shorten.Sentence(list, named, shorten.Of)
	}
	return l
}

const tryClient = "connect from a client, then run: ipvs-ha why CLIENT"

// runOnOwner is the remedy for a check that only the director with the address can make.
func (e *exam) runOnOwner(a netip.Addr) string {
	if g := e.table.GroupOf(a); g != nil && !g.Everywhere {
		return "run doctor on the owner of group " + g.Name
	}
	return "run doctor on the active director"
}

// server checks one host for all its services.
func (e *exam) server(ctx context.Context, address netip.Addr, uses []use, deadline time.Time) (l findings) {
	if local := host.IsLocal(address); local || slices.ContainsFunc(e.peers, func(m member) bool { return m.address.Addr() == address }) {
		l = e.masqOnDirector(address, local, uses)
		// Like any server, another director must be able to answer to the source address of snat.
		tried := slices.DeleteFunc(slices.Clone(uses), func(u use) bool { return local || u.service.SNAT.IsZero() })
		if e.status == nil && len(tried) < len(uses) { // otherwise status has the fault
			l.beyond(address.String(), "the agent prepares a director that is a real server", "run doctor again when it runs")
		}
		if uses = tried; len(uses) == 0 {
			return l
		}
	}
	var hidden []netip.Addr // the VIPs for which it must not answer
	for _, u := range uses {
		if ctx.Err() != nil || time.Now().After(deadline) {
			l.unchecked(u.Addr.String(), fmt.Sprint("the other servers have used up the ", serverTime), "repair those, or name a smaller table with -f FILE")
			continue
		}
		l = append(l, e.destination(ctx, u, deadline)...)
		if a := u.service.Key.Addr; u.Forward != ipvs.Masq && a.IsValid() && a.Is4() == address.Is4() && a != address && !slices.Contains(hidden, a) {
			hidden = append(hidden, a)
		}
	}
	if way, err := wayTo(address); err == nil && way.direct && way.mac != nil {
		answered, err := vip.AnsweredBy(ctx, way.device, way.mac, hidden)
		if err != nil {
			l.unchecked(address.String(), err.Error(), "")
		}
		for _, a := range answered {
			protocol, remedy := "ARP", "on %s, run sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2, and have %s only on lo"
			if a.Is6() {
				protocol, remedy = "neighbour discovery", "on %s, have %s only on lo"
			}
			l.add(fault.ServerAnswers, address.String(), "it answers %s for %s, so clients may bypass the directors", protocol, a).Remedy = fmt.Sprintf(remedy, address, a)
		}
	}
	return l
}

// destination checks a server for one service. It uses TCP for every service: a reset shows as well as a SYN-ACK that
// the server has an address.
func (e *exam) destination(ctx context.Context, u use, deadline time.Time) (l findings) {
	who, address, virtual, tcp := u.Addr.String(), u.Addr.Addr(), u.service.Key.Addr, u.listens()
	front, back := u.ports()
	switch {
	case u.service.Key.FWMark != 0 || back.Port() == 0:
		l.beyond(who, "a service for a firewall mark or for all ports has no address and port to try", tryClient)
		return l
	case virtual.Is4() != address.Is4() || u.Tunnel.Type != ipvs.IPIP:
		l.beyond(who, "doctor tries only ipip tunnels within one address family", tryClient)
		return l
	}
	conn, err := (&net.Dialer{Timeout: dialTime}).DialContext(ctx, "tcp", back.String())
	if err == nil {
		conn.Close()
	}
	own := portcheck.StateOf(err)
	way, unrouted := wayTo(address)
	switch {
	case unrouted != nil:
		e.silent(&l, u, "%v", unrouted)
		return l
	case u.Forward == ipvs.DRoute && !way.direct:
		l.add(fault.ServerSetup, who, "droute needs it in a network of this director, but it is behind a router").Remedy = "use forward: tunnel or masq, or connect the directors to its network"
		return l
	case way.direct && way.mac == nil && !way.noARP:
		e.silent(&l, u, "no host on %s answers for this address", way.device)
		return l
	}

	// A masq server gets packets from the client's address. The VIP stands for that, if it is this host's.
	p := syn{from: way.source, to: front, hops: 1}
	if u.Forward == ipvs.Masq {
		source, translated := u.service.SourceAddress()
		switch p = (syn{from: cmp.Or(source, virtual), to: back, hops: 64, lowPort: translated}); {
		case tcp && own != portcheck.Open:
			e.silent(&l, u, "it does not accept connections: %v", err)
			return l
		case u.service.SNAT.IsPool() && (own == portcheck.Open || own == portcheck.Refused) && slices.ContainsFunc(u.service.SourceAddresses(), host.IsLocal):
			return e.pool(ctx, u, way, p, deadline)
		case !host.IsLocal(p.from):
			l.beyond(who, "only the director that has the VIP sees the route back", e.runOnOwner(virtual))
			return l
		case !translated && way.sameNetwork(virtual):
			l.beyond(who, "the route back, because the server is in the VIP's network", tryClient)
			return l
		}
	}
	if u.Forward == ipvs.Tunnel {
		p.tunnel = address
	}
	got, failed := p.send(ctx, way)
	if failed != nil {
		l.unchecked(who, failed.Error(), "")
		return l
	}
	return e.judgeEcho(u, way, p.to, got, own)
}

// judgeEcho judges a server by its answer to a SYN for to, or nil, and by the state of the port at its own address.
func (e *exam) judgeEcho(u use, way way, to netip.AddrPort, got *echo, own portcheck.State) (l findings) {
	who, virtual, tcp := u.Addr.String(), u.service.Key.Addr, u.listens()
	remedy := impact.WayBack(u.service, u.Destination, "clients")
	source, translated := u.service.SourceAddress()
	tracks, _ := host.Sysctl("net/ipv4/vs/conntrack")
	switch {
	case got == nil && own != portcheck.Open && own != portcheck.Refused && tcp:
		e.silent(&l, u, "it answers neither at its own address nor at %s", to)
	case got == nil && own != portcheck.Open && own != portcheck.Refused:
		l.beyond(who, "it drops TCP, with which doctor tries a server", tryClient)
	case translated && got == nil:
		l.add(fault.ServerSetup, who, "it answers this director's own address, but not %s, from which the clients of %s come", source, u.service.Key).Remedy = remedy
	case translated: // any way back leads to the owner of the address
	case u.Forward == ipvs.Masq && got != nil && got.index == way.index && (!way.direct || way.noARP || slices.Equal(got.mac, way.mac)):
	case u.Forward == ipvs.Masq && tracks == "1" && !e.table.UsesSNAT(): // with snat, the agent sets it
		l.beyond(who, "it has no route back, which it does not need if this director rewrites source addresses", tryClient)
	case u.Forward == ipvs.Masq:
		l.add(fault.ServerSetup, who, "its replies for %s do not come back through this director", u.service.Key).Remedy = remedy
	case got == nil:
		l.add(fault.ServerSetup, who, "it answers at its own address, but not at %s by %s", to, u.Forward).Remedy = remedy
	case got.reset && tcp && own == portcheck.Open:
		l.add(fault.ServerSetup, who, "its program listens only on the server's own address, and refuses %s", to).Remedy = "make it listen on all addresses, or also on " + virtual.String()
	case got.reset && tcp:
		e.silent(&l, u, "it has %s, but no program listens on port %d", virtual, to.Port())
	}
	return l
}

// silent adds that a server does not answer. That is only a note if it is to get no new connections.
func (e *exam) silent(l *findings, u use, format string, args ...any) {
	f := l.add(fault.ServerSilent, u.Addr.String(), format, args...)
	if u.Weight == 0 || slices.ContainsFunc(e.drains, func(d api.DrainedServer) bool { return d.Drain.Target().Covers(u.service.Key, u.Addr) }) {
		f.Severity = api.Note
	}
}
