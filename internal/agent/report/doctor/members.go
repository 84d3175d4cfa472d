package doctor

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/portcheck"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/nodeaddr"
)

// A member is another node of the cluster.
type member struct {
	name    string // empty: unknown
	address netip.AddrPort
	portcheck.Result
}

func (m member) String() string {
	if m.name == "" {
		return m.address.Addr().String()
	}
	return fmt.Sprintf("%s (%s)", m.name, m.address.Addr())
}

// findPeers lists the other members. Only a node that knows none needs cluster.join, which may name former ones.
func (e *exam) findPeers(ctx context.Context) (l findings) {
	if e.cfg == nil {
		return nil
	}
	self := netip.AddrPortFrom(e.cfg.Cluster.Address, uint16(e.cfg.Cluster.Port))
	add := func(name string, a netip.AddrPort) {
		if a != self && !slices.ContainsFunc(e.peers, func(m member) bool { return m.address == a }) {
			e.peers = append(e.peers, member{name: name, address: a})
		}
	}
	for _, m := range e.members {
		if a, err := netip.ParseAddrPort(m.Address); err == nil {
			add(m.Name, a)
		}
	}
	if len(e.peers) > 0 {
		return nil
	}
	for _, entry := range e.cfg.Cluster.Join {
		if a, err := netip.ParseAddrPort(entry); err == nil {
			add("", a)
		} else if a, err := netip.ParseAddr(entry); err == nil {
			add("", netip.AddrPortFrom(a, self.Port()))
		} else if name, port, ok := nodeaddr.SplitName(entry, self.Port()); ok {
			found, err := nodeaddr.Lookup(ctx, name)
			usable := nodeaddr.Reachable(found, self.Addr())
			if err == nil && len(usable) == 0 && !nodeaddr.IsOwnName(found) {
				err = fmt.Errorf("%s resolves to %v, which this node cannot reach from %s", name, found, self.Addr())
			}
			if err != nil {
				l.add(fault.ConfigInvalid, "cluster.join", "%v", err).Remedy = "correct the entry, or the name service"
			}
			for _, a := range usable {
				add("", netip.AddrPortFrom(a, port))
			}
		}
	}
	return l
}

// visitMembers tries the ports to and from each other member, and compares its settings with this node's.
func (e *exam) visitMembers(ctx context.Context) (ports, differences findings) {
	if e.cfg == nil {
		return withoutConfig(), withoutConfig()
	}
	c := e.cfg.Cluster
	visitor := &portcheck.Host{Cluster: c.Name, Address: netip.AddrPortFrom(c.Address, uint16(c.Port)), About: e.about()}
	skip := func(why, remedy string) (findings, findings) {
		ports.unchecked("", why, remedy)
		differences.unchecked("", why, "")
		return ports, differences
	}
	if own, err := host.Addresses(); err != nil || !has(own, c.Address) {
		return skip("that needs cluster.address on this host", "")
	}
	var unread error
	if c.SecretFile != "" {
		visitor.Secret, unread = secret.Read(c.SecretFile)
	}
	members := slices.Clone(e.peers)
	if e.status == nil && unread == nil {
		var addresses []netip.AddrPort
		for _, m := range members {
			addresses = append(addresses, m.address)
		}
		switch stop, err := visitor.StandIn(ctx, addresses); {
		case err == nil:
			defer stop()
		case !errors.Is(err, syscall.EADDRINUSE):
			return skip(err.Error(), asRoot)
		case !visitor.Taken(ctx):
			ports.add(fault.PortTaken, "", "%v", err)
			return skip("that needs this host's ports", "")
		}
	}
	if len(members) == 0 && c.Expect != 1 && len(e.members) == 0 {
		notify.Sleep(ctx, e.Wait) // the others may know this node
		return skip("cluster.join names no other node", "add the other nodes to it, or run doctor there while it runs here with --wait")
	}
	deadline := time.Now().Add(e.Wait)
	var wg sync.WaitGroup
	for i := range members {
		m := &members[i]
		wg.Go(func() {
			if unread != nil { // without the secret, the other node would report an intruder
				m.Result = visitor.Knock(ctx, m.address)
			} else if m.Result = visitor.Visit(ctx, m.address, deadline); m.About != nil {
				m.name = m.About.Name
			}
		})
	}
	wg.Wait()
	for _, m := range members {
		ports = append(ports, e.judgePorts(m, unread == nil)...)
		ports = append(ports, judgeMTU(m)...)
		if m.About == nil && m.Mismatch == "" {
			differences.unchecked(m.String(), "doctor has no answer from it", "")
		}
	}
	if own := e.own(); c.Pair && (own == nil || own.Pair == nil) { // otherwise status has the faults of each path
		ports.beyond("heartbeats", "only two running agents exchange them, as frames of EtherType 0x88B5 and through the gateway", "run doctor again when both run")
	}
	return ports, append(differences, e.compare(members)...)
}

// doubt says why the state of some ports is unknown.
func (m member) doubt(hasSecret bool) (why, remedy string) {
	switch {
	case !hasSecret:
		return "that needs the cluster's secret", "let doctor read cluster.secret_file"
	case m.Mismatch != "":
		return "the nodes do not accept each other", ""
	case m.About != nil:
		return "this host's agent does not answer doctor at its cluster port", "open that port on lo, or upgrade and restart the agent"
	case m.Out[portcheck.ClusterTCP] == portcheck.Open:
		return "it accepts connections to its cluster port, but does not answer", "check that its agent does not hang"
	case m.Out[portcheck.ClusterTCP] != portcheck.Refused:
		return "its cluster port does not answer", ""
	}
	return "the host refuses connections: neither an agent nor doctor listens there, or a firewall rejects them", "start its agent, or run ipvs-ha doctor --wait 2m on both hosts"
}

// judgeMTU names each direction that drops packets which its sender's kernel allows.
func judgeMTU(m member) (l findings) {
	for _, way := range []struct {
		word  string
		ports portcheck.Ports
		portcheck.MTU
	}{{"to", m.Out, m.OutMTU}, {"from", m.In, m.InMTU}} {
		object := way.word + " " + m.String()
		switch {
		case way.Passes == 0 && way.ports[portcheck.ClusterUDP] == portcheck.Open:
			l.beyond(object, "the path's MTU: the probes were not confirmed", "run doctor again when both nodes have this release")
		case way.Passes >= way.Route:
		case way.Passes < rawip.MinMTU:
			l.add(fault.PathMTU, object, "the path's MTU is %d: larger packets are dropped, and the cluster needs %d", way.Passes, rawip.MinMTU)
		default:
			f := l.add(fault.PathMTU, object, "the path's MTU is %d, but the sender's is %d: the cluster works, but larger packets of other traffic are dropped", way.Passes, way.Route)
			f.Severity = api.Note
			f.Remedy += fmt.Sprintf(", or lower that of the sender's interface to %d", way.Passes)
		}
	}
	return l
}

// judgePorts words the result of a visit.
func (e *exam) judgePorts(m member, hasSecret bool) (l findings) {
	listens := m.About != nil
	var unknown []string
	wholly := 0 // unknown directions
	for _, way := range []struct {
		word  string
		ports portcheck.Ports
		port  uint16
	}{{"to", m.Out, m.address.Port()}, {"from", m.In, uint16(e.cfg.Cluster.Port)}} {
		names := map[portcheck.State][]string{}
		for port, state := range way.ports {
			if state == portcheck.Refused && !listens { // as it should be without an agent
				state = portcheck.Unknown
			}
			number := []int{int(way.port), int(way.port), e.cfg.Cluster.GossipPort, e.cfg.Cluster.GossipPort}[port]
			names[state] = append(names[state], fmt.Sprintf("%d/%s", number, []string{"tcp", "udp"}[port%2]))
		}
		for _, state := range []portcheck.State{portcheck.Dropped, portcheck.Refused, portcheck.Unreachable} {
			if len(names[state]) == 0 {
				continue
			}
			what := map[portcheck.State]string{portcheck.Dropped: "are dropped", portcheck.Refused: "are refused", portcheck.Unreachable: "are rejected, or have no route"}[state]
			f := l.add(fault.PortBlocked, way.word+" "+m.String(), "packets to %s %s", strings.Join(names[state], ", "), what)
			if !listens && !slices.Contains(way.ports[:], portcheck.Open) && !slices.Contains(way.ports[:], portcheck.Refused) {
				f.Message += ", or the host is down"
				f.Remedy = "check that the host runs and has this address; " + f.Remedy
			}
		}
		switch list := names[portcheck.Unknown]; len(list) {
		case 0:
		case len(way.ports):
			unknown, wholly = append(unknown, "all ports "+way.word+" it"), wholly+1
		default:
			unknown = append(unknown, strings.Join(list, ", ")+" "+way.word+" it")
		}
	}
	if wholly == 2 {
		unknown = []string{"the ports in both directions"}
	}
	if why, remedy := m.doubt(hasSecret); len(unknown) > 0 {
		l.unchecked(m.String(), strings.Join(unknown, ", and ")+": "+why, remedy)
	}
	return l
}
