package director

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A realServer tracks the VIPs for which this director is also a real server and so receives packets from the
// active director. The follow loop owns it.
type realServer struct {
	table ipvs.Table   // see ipvs.Effective.Merged
	own   []netip.Addr // addresses of this host
	// uses counts the services for which this host is a real server, by VIP, and their destinations
	// on this host. The VIP of a firewall-mark service is the zero address.
	uses, destinations map[netip.Addr]int

	vips    []netip.Addr // sorted
	servers []netip.Addr // an address of this host for each family that has one in destinations

	with struct{ given, result ipvs.Table } // the last call to withService
}

// serveLocally tells the path for which VIPs this director is also a real server.
func (f *follower) serveLocally(state cluster.State) {
	own := f.path.Status().Addresses
	if len(own) == 0 { // the path has not read them yet
		return
	}
	f.real.update(f.replica.Merged(), own)
	f.path.ServeLocally(f.real.vips, state.Members)
}

// withService returns t with the services for packets that another director has forwarded to this
// host. Equal tables must be the same object.
func (r *realServer) withService(t ipvs.Table) ipvs.Table {
	if len(r.servers) == 0 {
		return t
	}
	if !t.Same(r.with.given) {
		r.with.given, r.with.result = t, t.WithRealServer(r.servers...)
	}
	return r.with.result
}

// update brings r up to date. It visits only the services that have changed, unless own has changed.
func (r *realServer) update(t ipvs.Table, own []netip.Addr) {
	if t.Same(r.table) && slices.Equal(own, r.own) {
		return
	}
	if r.uses == nil || !slices.Equal(own, r.own) {
		*r = realServer{own: own, uses: map[netip.Addr]int{}, destinations: map[netip.Addr]int{}}
	}
	for have, want := range ipvs.Unshared(r.table, t) {
		r.count(have, -1)
		r.count(want, 1)
	}
	r.table, r.with.given = t, ipvs.Table{}
	r.vips = slices.SortedFunc(maps.Keys(r.uses), netip.Addr.Compare)
	if r.uses[netip.Addr{}] > 0 {
		r.vips = nil
		for _, v := range t.OwnedVIPs() { // the marked packets may be for any of them
			r.vips = append(r.vips, v.Prefix.Addr())
		}
	}
	r.servers = nil
	for _, a := range slices.SortedFunc(maps.Keys(r.destinations), netip.Addr.Compare) {
		if len(r.servers) == 0 || r.servers[0].Is4() != a.Is4() && len(r.servers) == 1 {
			r.servers = append(r.servers, a)
		}
	}
}

// count adds n for a service, which may be nil.
func (r *realServer) count(s *ipvs.Service, n int) {
	for _, a := range s.RealServers(r.own) {
		add(r.uses, s.Key.Addr, n)
		add(r.destinations, a, n)
	}
}

func add(counts map[netip.Addr]int, a netip.Addr, n int) {
	if counts[a] += n; counts[a] == 0 {
		delete(counts, a)
	}
}
