package why

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// A flow represents a client's connections to one real server of a service, or a persistence template.
type flow struct {
	ipvs.Connection                // one of them, with the longest time until one expires
	states          map[string]int // number of connections by State
}

// all reports whether all connections are in one state.
func (f flow) all(state string) bool { return len(f.states) == 1 && f.states[state] > 0 }

// closed reports whether all connections have ended in order. With droute and tunnels the director sees only the
// client's FIN, so they end in FIN_WAIT. CLOSE is left out, because a reset may be a failure of the last seconds.
func (f flow) closed() bool {
	for state := range f.states {
		if state != "TIME_WAIT" && state != "FIN_WAIT" {
			return false
		}
	}
	return true
}

// with reports whether the real server is d. A destination without a port gets the packets to all ports.
func (f flow) with(d ipvs.Destination) bool {
	return d.Addr == f.Server || d.Addr == netip.AddrPortFrom(f.Server.Addr(), 0)
}

func (f flow) String() string { return fmt.Sprintf("%s (%s)", f.Server, f.counts()) }

// counts says how many connections are in each state.
func (f flow) counts() string {
	var states []string
	for _, state := range slices.Sorted(maps.Keys(f.states)) {
		states = append(states, fmt.Sprintf("%d %s", f.states[state], state))
	}
	return strings.Join(states, ", ")
}

// maxFlows bounds the flows of one client.
const maxFlows = 1000

// flows collects the connections of a client.
type flows struct {
	table  ipvs.Table // the operator's
	client netip.Addr
	found  map[flowKey]flow
}

type flowKey struct {
	protocol        string
	virtual, server netip.AddrPort
	template        bool
}

// pick passes the client's connections and all templates to add.
func (f *flows) pick(c *conns.Connection) error {
	if c.Client.Addr() == f.client || c.Client.Port() == 0 {
		f.add(c.Listed())
	}
	return nil
}

// add adds a connection of the client, or a template if it is that of the client's network.
func (f *flows) add(c ipvs.Connection) {
	if s := c.Service(f.table); c.Template() && (s == nil || s.Persistence.Client(f.client) != c.Client.Addr()) {
		return // the kernel keeps invalid templates until they expire
	}
	if c.Template() && conns.Abandoned(f.table, c.Transport(), c.Virtual, c.Server) {
		return
	}
	key := flowKey{c.Protocol, c.Virtual, c.Server, c.Template()}
	one, known := f.found[key]
	if !known {
		if len(f.found) == maxFlows {
			return
		}
		one = flow{c, map[string]int{}}
	}
	one.states[c.State]++
	one.Expires = max(one.Expires, c.Expires)
	f.found[key] = one
}

// isFTPData reports whether a flow without a service may belong to an FTP session of the client.
func (f *flows) isFTPData(one flow) bool {
	const data, control, unprivileged = 20, 21, 1024
	_, session := f.found[flowKey{one.Protocol, netip.AddrPortFrom(one.Virtual.Addr(), control), netip.AddrPortFrom(one.Server.Addr(), control), false}]
	return session && (one.Virtual.Port() == data || one.Virtual.Port() >= unprivileged)
}

// byService returns the flows of each service, templates first. Connections that belong to no service in the table
// are assigned to the service that the table presumably once contained.
func (f *flows) byService() map[ipvs.ServiceKey][]flow {
	var marked []*ipvs.Service
	for s := range f.table.Services() {
		if s.Key.FWMark != 0 {
			marked = append(marked, s)
		}
	}
	services := map[ipvs.ServiceKey][]flow{}
	for _, one := range f.found {
		key := ipvs.ServiceAt(one.Transport(), one.Virtual)
		if s := one.Service(f.table); s != nil {
			key = s.Key
		} else if i := slices.IndexFunc(marked, func(s *ipvs.Service) bool { return slices.ContainsFunc(s.Destinations, one.with) }); i >= 0 {
			key = marked[i].Key
		} else if f.isFTPData(one) {
			continue
		}
		services[key] = append(services[key], one)
	}
	for _, list := range services {
		slices.SortFunc(list, func(a, b flow) int {
			if a.Template() != b.Template() {
				return int(a.Client.Port()) - int(b.Client.Port())
			}
			return a.Server.Compare(b.Server)
		})
	}
	return services
}
