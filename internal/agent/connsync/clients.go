package connsync

import (
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// elsewhere are addresses that no host has, so that only a default route leads to them (RFC 7600, RFC 6666).
var elsewhere = []netip.Addr{netip.MustParseAddr("192.0.0.8"), netip.MustParseAddr("100::1")}

// clients tells the entries of a standby's own clients from those that only mirror the active director. A standby's kernel
// balances the packets of its programs, and those that it is told to deliver locally, so no other kernel may know of them.
// In doubt an entry stays: it still has its timeout.
type clients struct {
	table     ipvs.Table
	homes     markHomes
	vips      map[netip.Addr]bool
	pending   map[netip.Addr]bool // those of vips that have not started
	addresses map[netip.Addr]bool // of this host
	// behind reports whether a client's packets can arrive although another director has the VIPs.
	behind func(client netip.Addr) bool
}

// use returns what this host does with an entry of its kernel.
func (h *clients) use(c *conns.Connection) conns.Use {
	client := c.Client.Addr()
	switch a, addressed := h.homes.addressOf(h.table, c); {
	case h.pending[a]: // another program may still serve the address here, and the owner knows nothing of that
		return conns.Own
	case h.addresses[client]: // also with a copy, which a connection from before the service has found
		return conns.Own
	case !addressed && len(h.table.Groups()) > 0: // the mark may stand for an address that any director carries
		return conns.Own
	case c.Local && (c.Flags&conns.Template == 0 && !h.vips[c.Virtual.Addr()] || h.behind(client)):
		return conns.Own
	case c.Flags&conns.Template != 0 && (c.Local || h.covers(c)):
		return conns.Shared
	}
	return conns.Copy
}

// covers reports whether the network of a template has an address of this host.
func (h *clients) covers(c *conns.Connection) bool {
	s := ipvs.Connection{Protocol: protocolNames[ipvs.Protocol(c.Protocol)], Virtual: c.Virtual}.Service(h.table)
	if s == nil {
		return false
	}
	for a := range h.addresses {
		if s.Persistence.Client(a) == c.Client.Addr() {
			return true
		}
	}
	return false
}

var protocolNames = map[ipvs.Protocol]string{ipvs.TCP: "TCP", ipvs.UDP: "UDP", ipvs.SCTP: "SCTP"}

// usesOfDefault implements conns.Follower.Uses. The active director has no say in the templates of another group's mark.
func (s *Sync) usesOfDefault() func(*conns.Connection) conns.Use {
	homes, table := s.markHomes(), s.replica.Merged()
	use := s.uses(homes)
	return func(c *conns.Connection) conns.Use {
		if a, _ := homes.addressOf(table, c); table.GroupOf(a) != nil {
			return conns.Own
		}
		return use(c)
	}
}

// uses returns a function that says what this host does with an entry. Most rounds ask about no entry, and look nothing up.
func (s *Sync) uses(homes markHomes) (use func(*conns.Connection) conns.Use) {
	look := sync.OnceValues(func() (*clients, error) { return s.clients(homes) })
	return func(c *conns.Connection) conns.Use {
		h, err := look()
		if err != nil {
			s.log.Debug("keep an entry of the connection table until the tables are next compared", "error", err)
			return conns.Own
		}
		return h.use(c)
	}
}

// clients looks at the host.
func (s *Sync) clients(homes markHomes) (*clients, error) {
	addresses, err := s.localAddresses()
	if err != nil {
		return nil, err
	}
	h := &clients{table: s.replica.Merged(), homes: homes, vips: map[netip.Addr]bool{}, pending: s.newVIPs.Pending(), addresses: addresses}
	for _, v := range h.table.OwnedVIPs() {
		h.vips[v.Prefix.Addr()] = true
	}
	outside := map[int]bool{} // the links of the VIPs' clients
	for _, name := range append(slices.Collect(maps.Values(s.cfg.VIP.Networks)), s.cfg.VIP.Interface) {
		if link, err := s.routes.LinkNamed(name); err == nil {
			outside[link.Index] = true
		}
	}
	for _, a := range elsewhere {
		if r, err := s.routes.RouteOf(host.Packet{To: a}); err == nil {
			outside[r.Index] = true
		}
	}
	h.behind = func(client netip.Addr) bool {
		r, err := s.routes.RouteOf(host.Packet{To: client})
		return err == nil && !client.IsUnspecified() && !outside[r.Index]
	}
	return h, nil
}
