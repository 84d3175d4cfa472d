package firewall

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ComparerConfig holds what a Comparer needs.
type ComparerConfig struct {
	Settings  func() *configs.Config
	Listeners func() []track.Listener
	// Measured returns the TCP ports that have had clients on any director, and whether this one measures them.
	Measured func() (ports []netip.AddrPort, measures bool)
	// Draws reports whether the packets for an address come to this director.
	Draws func(ipvs.Table, netip.Addr) bool
	// Service reads a service of this host's kernel.
	Service func(context.Context, ipvs.ServiceKey) (ipvs.ServiceEntry, error)
}

// A Comparer gives status the two halves of a comparison between directors: the ports that this one closes, and those
// of another's closed ports that it serves. It looks only when it is asked, and is safe for concurrent use.
type Comparer struct {
	watcher *Watcher
	cfg     ComparerConfig
	closed  *Ports
}

// Comparer returns the Comparer of this director.
func (w *Watcher) Comparer(cfg ComparerConfig) *Comparer {
	c := &Comparer{watcher: w, cfg: cfg}
	c.closed = w.onDemand(func(h *filter) []fault.Fault {
		p, _ := c.programs()
		return w.door(h).closures(p)
	})
	return c
}

func (c *Comparer) programs() (p programs, measures bool) {
	p = programs{cfg: c.cfg.Settings(), listeners: c.cfg.Listeners()}
	p.sockets, _ = host.Listening() // without them, only the tracked listeners are known
	p.served, measures = c.cfg.Measured()
	return p, measures
}

// A Use is a port that this director serves, and that its firewall leaves open.
type Use struct {
	// Asked is the Closure.Ports of another director that has the port.
	Asked ipvs.ServiceKey `json:"asked"`
	Port  ipvs.ServiceKey `json:"port"`
	Basis Basis           `json:"basis"`
	// Restricted means that the firewall may admit only some clients.
	Restricted bool `json:"restricted,omitempty"`
}

// A Basis says what is known about the clients of a port.
type Basis string

// The bases.
const (
	Measured Basis = "measured" // package handshakes has seen clients
	Counted  Basis = "counted"  // the kernel has connections to the port, or has counted some for its service
	Main     Basis = "main"     // they cannot be seen, but the address has no other purpose
	Unknown  Basis = "unknown"  // they cannot be seen
)

// Uses answers peers.Uses. It leaves out the ports that are known to have no clients.
func (c *Comparer) Uses(ctx context.Context, asked []ipvs.ServiceKey) (list []Use, _ error) {
	table := c.watcher.cfg.Table()
	asked = slices.DeleteFunc(slices.Clone(asked[:min(len(asked), MaxClosures)]), func(k ipvs.ServiceKey) bool {
		return k.FWMark != 0 || !c.cfg.Draws(table, k.Addr)
	})
	if len(asked) == 0 {
		return nil, nil
	}

	// Rules that cannot be read are not known to close anything.
	h, err := c.watcher.read()
	if err != nil {
		h = &filter{rules: &ruleset.Ruleset{}}
	}
	u := usage{door: c.watcher.door(h), service: c.cfg.Service, connected: sync.OnceValue(connectedPorts)}
	u.programs, u.measures = c.programs()

	for _, ports := range asked {
		if use, found := u.of(ctx, ports); found && ctx.Err() == nil {
			list = append(list, use)
		}
	}
	return list, ctx.Err()
}

// A usage has what an owner knows about the clients of its ports.
type usage struct {
	door
	programs  programs
	measures  bool
	service   func(context.Context, ipvs.ServiceKey) (ipvs.ServiceEntry, error)
	connected func() map[netip.AddrPort]bool
}

// of returns a port among the asked ones that is open here, and may have clients.
func (u usage) of(ctx context.Context, asked ipvs.ServiceKey) (use Use, found bool) {
	open := func(port ipvs.ServiceKey, basis Basis) (Use, bool) {
		fate := u.knock(port, u.serviceOf(port)).Fate
		return Use{Asked: asked, Port: port, Basis: basis, Restricted: fate == ruleset.Unclear}, fate != ruleset.Dropped
	}

	for _, at := range u.programs.served {
		if port := ipvs.ServiceAt(ipvs.TCP, at); asked.Covers(ipvs.TCP, at) && u.isOffered(port) {
			if use, found = open(port, Measured); found {
				return use, true
			}
		}
	}

	first := asked
	if asked.IsList() {
		first = ipvs.ServiceAt(asked.Protocols()[0], netip.AddrPortFrom(asked.Addr, asked.PortRanges()[0].First))
	}
	if basis := u.unmeasured(ctx, first); basis != "" {
		return open(first, basis)
	}
	return Use{}, false
}

// isOffered reports whether anything still takes the connections to a TCP port. Otherwise the port may be retired.
func (u usage) isOffered(port ipvs.ServiceKey) bool {
	return u.serviceOf(port) != nil || u.marked[port.Family] || u.programs.listens(netip.AddrPortFrom(port.Addr, port.Port)) ||
		u.knock(port, nil).Fate == ruleset.Diverted
}

// unmeasured returns the basis of a port without measured clients, or "" if it has none.
func (u usage) unmeasured(ctx context.Context, port ipvs.ServiceKey) Basis {
	if port.Protocol == ipvs.TCP && u.measures {
		return ""
	}
	if s := u.serviceOf(port); s != nil {
		entry, err := u.service(ctx, u.table.KernelKey(s.Key))
		if err != nil {
			return Unknown
		}
		return either(entry.Stats.InPackets > 0, Counted, "")
	}

	group := u.table.GroupName(port.Addr)
	tracked, _ := u.programs.ports(port.Addr, group, u.network)
	switch {
	case !slices.Contains(tracked, port):
		return ""
	case port.Protocol == ipvs.TCP && u.connected()[netip.AddrPortFrom(port.Addr, port.Port)]:
		return Counted
	case port.Protocol == ipvs.UDP && port.Port == tracked[0].Port && !u.hasOtherPurpose(port, group): // a higher one may be for administrators
		return Main
	}
	return Unknown
}

// hasOtherPurpose reports whether the address of a port has a service, or its group has clients on another port number.
func (u usage) hasOtherPurpose(port ipvs.ServiceKey, group string) bool {
	for s := range u.table.Services() {
		if s.Key.Addr == port.Addr {
			return true
		}
	}
	other := func(at netip.AddrPort) bool { return at.Port() != port.Port && u.table.GroupName(at.Addr()) == group }
	return u.marked[port.Family] || slices.ContainsFunc(u.programs.served, other)
}

// connectedPorts returns the local ends of this host's TCP connections, also of those that have just ended.
func connectedPorts() map[netip.AddrPort]bool {
	ports := map[netip.AddrPort]bool{}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		// After an error, the clients stay unknown.
		_ = host.EachSocket(family, unix.IPPROTO_TCP, 1<<unix.BPF_TCP_ESTABLISHED|1<<unix.BPF_TCP_TIME_WAIT, func(s host.Socket) {
			if local := s.Local.Addr().Unmap(); s.Remote.Addr().Unmap() != local {
				ports[netip.AddrPortFrom(local, s.Local.Port())] = true
			}
		})
	}
	return ports
}
