// Package serverprobe sends a real server a first packet as a client's would arrive, and judges the answer. It needs
// CAP_NET_RAW. It uses TCP for every service: a reset shows as well as a SYN-ACK that the server has an address.
package serverprobe

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/portcheck"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	dialTime  = 2500 * time.Millisecond // enough for a second SYN
	tryClient = "connect from a client, then run: ipvs-ha why CLIENT"
)

// A Probe tries one destination of a service.
type Probe struct {
	Service *ipvs.Service
	ipvs.Destination
	// Port is the port of a list to try. Zero means its first.
	Port uint16
	// UsesSNAT says that some service of the table has source NAT.
	UsesSNAT bool
	// OnOwner is the remedy for a probe that only the director with the VIP can make.
	OnOwner string
	// Deadline is the time after which no further address of a pool is tried.
	Deadline time.Time

	wait time.Duration // after each SYN; zero: synWait
}

// A Finding is the result of a probe. The zero value means that the server works.
type Finding struct {
	// Code is fault.ServerSetup, fault.ServerSilent or fault.Unchecked.
	Code    fault.Code
	Message string
	Remedy  string // empty: that of the code
	// Impossible goes with fault.Unchecked, and means that no probe from this host can tell.
	Impossible bool
	// OnePort goes with fault.ServerSetup, and means that the server's other ports may work.
	OnePort bool
	// Refused means that the server has reset the probe. Its silence, by contrast, may be the work of a firewall.
	Refused bool
}

func unprepared(remedy, format string, args ...any) Finding {
	return Finding{Code: fault.ServerSetup, Message: fmt.Sprintf(format, args...), Remedy: remedy}
}

func silent(format string, args ...any) Finding {
	return Finding{Code: fault.ServerSilent, Message: fmt.Sprintf(format, args...)}
}

func impossible(why, remedy string) Finding {
	return Finding{Code: fault.Unchecked, Message: why, Remedy: remedy, Impossible: true}
}

func failed(err error) Finding { return Finding{Code: fault.Unchecked, Message: err.Error()} }

// Ports returns the addresses of the service and of the server that the probe uses.
func (t Probe) Ports() (virtual, server netip.AddrPort) {
	k := t.Service.Key
	if !k.IsList() {
		return netip.AddrPortFrom(k.Addr, k.Port), t.Addr
	}
	port := cmp.Or(t.Port, k.PortRanges()[0].First)
	return netip.AddrPortFrom(k.Addr, port), netip.AddrPortFrom(t.Addr.Addr(), port)
}

// listens reports whether the server must accept TCP at that port. A range may have ports that are open only at times.
func (t Probe) listens() bool {
	k := t.Service.Key
	virtual, _ := t.Ports()
	return k.Has(ipvs.TCP) && (!k.IsList() || slices.Contains(k.PortRanges(), ipvs.PortRange{First: virtual.Port(), Last: virtual.Port()}))
}

// Obstacle returns why no host can make this probe, or the zero value.
func (t Probe) Obstacle() Finding {
	switch _, back := t.Ports(); {
	case t.Service.Key.FWMark != 0 || back.Port() == 0:
		return impossible("a service for a firewall mark or for all ports has no address and port to try", tryClient)
	case t.Service.Key.Addr.Is4() != t.Addr.Addr().Is4() || t.Tunnel.Type != ipvs.IPIP:
		return impossible("doctor tries only ipip tunnels within one address family", tryClient)
	}
	return Finding{}
}

// Run connects to the server's own address, and then tries the way of a client.
func (t Probe) Run(ctx context.Context) Finding {
	if f := t.Obstacle(); f.Code != "" {
		return f
	}
	return t.asClient(ctx, t.dial(ctx, dialTime))
}

// RunGently is like Run, but connects only to a server that has not passed. The program of a working server then sees
// nothing: some log an empty connection, or count it as an error. Only Run finds a closed port behind masq.
func (t Probe) RunGently(ctx context.Context) Finding {
	if f := t.Obstacle(); f.Code != "" {
		return f
	}
	f := t.asClient(ctx, nil)
	if f.Code == "" {
		return f
	}
	dialErr := t.dial(ctx, dialTime)
	if dialErr == nil && f.Code != fault.ServerSilent { // a silent server's hardware address may be known now
		return f
	}
	return t.asClient(ctx, dialErr)
}

// dial connects to the server's own address.
func (t Probe) dial(ctx context.Context, limit time.Duration) error {
	_, back := t.Ports()
	conn, err := (&net.Dialer{Timeout: limit}).DialContext(ctx, "tcp", back.String())
	if err == nil {
		conn.Close()
	}
	return err
}

// route returns the way to the server, or why this host has none for its forwarding method.
func (t Probe) route() (way, Finding) {
	way, err := wayTo(t.Addr.Addr())
	switch {
	case err != nil:
		return way, silent("%v", err)
	case t.Forward == ipvs.DRoute && !way.direct:
		return way, unprepared("use forward: tunnel or masq, or connect the directors to its network", "droute needs it in a network of this director, but it is behind a router")
	}
	return way, Finding{}
}

// asClient tries the way of a client. dialErr is the result of dial.
func (t Probe) asClient(ctx context.Context, dialErr error) Finding {
	address, virtual, own := t.Addr.Addr(), t.Service.Key.Addr, portcheck.StateOf(dialErr)
	front, back := t.Ports()
	way, unrouted := t.route()
	switch {
	case unrouted.Code != "":
		return unrouted
	case way.vacant():
		return silent("no host on %s answers for this address", way.device)
	}

	// A firewall may reject TCP at a port that needs none, which shows as well that the server has the address.
	wait := cmp.Or(t.wait, synWait)
	p := syn{from: way.source, to: front, hops: 1, rejection: !t.listens(), wait: wait}
	if t.Forward == ipvs.Masq {
		// It gets packets from the client's address. The VIP stands for that, if it is this host's.
		source, translated := t.Service.SourceAddress()
		switch p = (syn{from: cmp.Or(source, virtual), to: back, hops: 64, lowPort: translated, wait: wait}); {
		case t.listens() && own != portcheck.Open:
			return silent("it does not accept connections: %v", dialErr)
		case t.Service.SNAT.IsPool() && answers(own) && slices.ContainsFunc(t.Service.SourceAddresses(), host.IsLocal):
			return t.pool(ctx, way, p)
		case !host.IsLocal(p.from):
			return impossible("only the director that has the VIP sees the route back", t.OnOwner)
		case !translated && way.sameNetwork(virtual):
			return impossible("the route back, because the server is in the VIP's network", tryClient)
		}
	}
	if t.Forward == ipvs.Tunnel {
		p.tunnel = address
	}
	send := p.send
	if t.Forward != ipvs.Masq && answers(own) {
		send = p.sendBoth
	}
	got, err := send(ctx, way)
	if got == nil && err == nil && p.rejection && own == portcheck.Refused {
		// A firewall sends few ICMP errors, and may have spent its last on dial. Only a reset shows that TCP gets in.
		var reset *echo
		if reset, err = (syn{from: way.source, to: back, hops: 64, wait: wait}).send(ctx, way); reset == nil {
			own = portcheck.Dropped
		}
	}
	if err != nil {
		return failed(err)
	}
	return t.judgeEcho(way, p.to, got, own)
}

// answers reports whether a port in that state shows a running host.
func answers(own portcheck.State) bool { return own == portcheck.Open || own == portcheck.Refused }

// NoWayBack is the finding for a masq server whose replies bypass this director.
func (t Probe) NoWayBack() Finding {
	return unprepared(impact.WayBack(t.Service, t.Destination, "clients"),
		"its replies for %s do not come back through this director, so its default gateway is probably wrong", t.Service.Key)
}

// HalfOpen is the finding for a server that passes its probe, or cannot have one, while its clients get no answer.
func (t Probe) HalfOpen() Finding {
	f := silent("their connections to it stay half open")
	f.Remedy = "check the firewalls and routes between the director, that server and the clients"
	if t.Forward != ipvs.Masq {
		f.Remedy += "; " + GatewayTrap(t.Service.Key.Family)
	}
	return f
}

// GatewayTrap is the remedy for a droute or tunnel server whose replies pass the director that has their source address.
func GatewayTrap(family ipvs.Family) string {
	if family == ipvs.IPv6 {
		return "if a director is the server's gateway, it must forward IPv6"
	}
	return "if a director is the server's gateway, it drops the replies, so use another gateway, or run on each director: sysctl -w net.ipv4.conf.all.accept_local=1"
}

// judgeEcho judges a server by its answer to a SYN for to, or nil, and by the state of the port at its own address.
func (t Probe) judgeEcho(way way, to netip.AddrPort, got *echo, own portcheck.State) Finding {
	virtual, tcp := t.Service.Key.Addr, t.listens()
	remedy := impact.WayBack(t.Service, t.Destination, "clients")
	source, translated := t.Service.SourceAddress()
	tracks, _ := host.Sysctl("net/ipv4/vs/conntrack")
	switch {
	case got == nil && !answers(own) && tcp:
		return silent("it answers neither at its own address nor at %s", to)
	case got == nil && !answers(own):
		return impossible("it drops TCP, with which doctor tries a server", tryClient)
	case translated && got == nil:
		return unprepared(remedy, "it answers this director's own address, but not %s, from which the clients of %s come", source, t.Service.Key)
	case translated: // any way back leads to the owner of the address
	case t.Forward == ipvs.Masq && got != nil && got.index == way.index && (!way.direct || way.noARP || slices.Equal(got.mac, way.mac)):
	case t.Forward == ipvs.Masq && tracks == "1" && !t.UsesSNAT: // with snat, the agent sets it
		return impossible("it has no route back, which it does not need if this director rewrites source addresses", tryClient)
	case t.Forward == ipvs.Masq:
		return t.NoWayBack()
	case got == nil && t.Forward == ipvs.Tunnel && virtual.Is4():
		return unprepared(remedy, "it answers at its own address, but not at %s by tunnel, so it probably lacks the tunnel or the VIP, or its rp_filter drops the packets", to)
	case got == nil && t.Forward == ipvs.Tunnel:
		return unprepared(remedy, "it answers at its own address, but not at %s by tunnel, so it probably lacks the tunnel or the VIP", to)
	case got == nil:
		return unprepared(remedy, "it answers at its own address, but not at %s by %s, so it probably lacks the VIP", to, t.Forward)
	case got.reset && tcp && own == portcheck.Open:
		refuses := unprepared("make it listen on all addresses, or also on "+virtual.String(), "its program listens only on the server's own address, and refuses %s", to)
		refuses.OnePort = true
		refuses.Refused = true
		return refuses
	case got.reset && tcp:
		closed := silent("it has %s, but no program listens on port %d", virtual, to.Port())
		closed.Remedy = fmt.Sprintf("on %s, start the program, or make it listen on that port", t.Addr.Addr())
		closed.Refused = true
		return closed
	}
	return Finding{}
}
