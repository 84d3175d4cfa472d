package replica

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxLookups limits the addresses about which one result of DirectorTest asks the kernel.
const maxLookups = 100

// DirectorTest returns a function for one goroutine that reports whether a real server is one of several directors. It
// asks no other node, so it knows only their cluster addresses, and those of this host that are no VIPs of the tables.
func (r *Replica) DirectorTest(tables ...ipvs.Table) func(netip.Addr) bool {
	directors, known, lookups := peers.Directors(r.node.State()), map[netip.Addr]bool{}, 0
	for _, m := range directors {
		address, _ := netip.ParseAddrPort(m.Address) // an unknown address equals no server
		known[address.Addr()] = true
		if m.Local {
			lookups = maxLookups
		}
	}
	return func(a netip.Addr) bool {
		if len(directors) < 2 || a.IsLoopback() { // such a server is never on a standby
			return false
		}
		if _, found := known[a]; !found && lookups > 0 {
			known[a] = host.IsLocal(a) && !slices.ContainsFunc(tables, func(t ipvs.Table) bool { return impact.IsVIP(t, a) })
			lookups--
		}
		return known[a]
	}
}
