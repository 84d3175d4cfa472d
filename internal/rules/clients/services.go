package clients

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Services describes the services of one group. A service for a firewall mark may stand for any address of its family,
// so it counts for each group that has one.
type Services struct {
	// Marks is the part of Total that is for firewall marks.
	Total, Marks int
	// Bare has the VIPs without a service, and Gateways those of them that are in the network of masq servers. Inner has
	// each gateway that is the only VIP there, so that the servers can have no other.
	Bare, Gateways, Inner []netip.Addr
	// WithoutVIP has the services whose address is missing from the table's VIPs, although they have not waived one.
	// They all count for the default group. A table without any VIPs leaves the addresses to another program.
	WithoutVIP []ipvs.ServiceKey

	// In these, no server takes new connections. Too few pass their checks in Dead, all are drained or have weight 0 in
	// Closed, and Empty has none.
	Dead, Closed, Empty Some
	// In these, no server passes its checks, but all of them or the backups get the connections.
	Ignored, OnBackups Some

	// open counts the services that work, by address. Those for marks have the zero address.
	open map[netip.Addr]int
	// dead has the addresses of Dead and Ignored.
	dead []netip.Addr
}

// Some stands for some services.
type Some struct {
	// Key is that of the first, and Name what to call that instead, if it is not empty.
	Key   ipvs.ServiceKey
	Name  string
	Count int
}

func (s *Some) add(key ipvs.ServiceKey, name string) {
	if s.Count == 0 {
		s.Key, s.Name = key, name
	}
	s.Count++
}

func (s Some) String() string { return shorten.AndMore(cmp.Or(s.Name, s.Key.String()), s.Count) }

// A condition says whether a service takes connections; see the fields of Services.
type condition int

const (
	works condition = iota
	dead
	closed
	empty
	ignored
	onBackups
)

func (s *Services) add(key ipvs.ServiceKey, name string, c condition) {
	s.Total++
	if key.FWMark != 0 {
		s.Marks++
	}
	if name != "" {
		name = "service " + name
	}
	if c != works {
		[]*Some{dead: &s.Dead, closed: &s.Closed, empty: &s.Empty, ignored: &s.Ignored, onBackups: &s.OnBackups}[c].add(key, name)
	}
	switch c {
	case dead, ignored:
		s.dead = append(s.dead, key.Addr)
	case closed, empty:
	default:
		if s.open == nil {
			s.open = map[netip.Addr]int{}
		}
		s.open[key.Addr]++
	}
}

// down returns the number of services in which no healthy server takes new connections.
func (s *Services) down() int { return s.Dead.Count + s.Ignored.Count + s.Closed.Count + s.Empty.Count }

// Survey returns the services of each group, by its name. effective is what the kernels get of the operator's table.
func Survey(table ipvs.Table, effective ipvs.Effective) map[string]Services {
	all, groupsOf := table.AllVIPs(), GroupsOf(table)
	groups, used := map[string]Services{}, map[netip.Addr]bool{}
	marked, pools := map[ipvs.Family]bool{}, map[ipvs.SNAT]bool{}
	// The first server of each service that needs a gateway stands for the others.
	behindNAT := map[netip.Addr]bool{}
	for s := range table.Services() {
		if s.Key.FWMark != 0 {
			marked[s.Key.Family] = true
		}
		for _, name := range groupsOf(s.Key) {
			own := groups[name]
			own.add(s.Key, s.Name, conditionOf(s, effective))
			if lacksVIP(s, table, all) {
				own.WithoutVIP = append(own.WithoutVIP, s.Key)
			}
			groups[name] = own
		}
		used[s.Key.Addr] = true
		if len(s.Destinations) > 0 && s.Destinations[0].Forward == ipvs.Masq && s.SNAT.IsZero() {
			behindNAT[s.Destinations[0].Addr.Addr()] = true
		}
		if s.SNAT.Address.IsValid() && !pools[s.SNAT] {
			pools[s.SNAT] = true
			for _, a := range s.SNAT.Addresses() {
				used[a] = true
			}
		}
	}
	servers := slices.SortedFunc(maps.Keys(behindNAT), netip.Addr.Compare)
	for at, v := range all {
		a := v.Prefix.Addr()
		name := table.GroupName(a)
		own := groups[name]
		if !used[a] && !marked[ipvs.FamilyOf(a)] {
			own.Bare = append(own.Bare, a)
			i, _ := slices.BinarySearchFunc(servers, v.Prefix.Masked().Addr(), netip.Addr.Compare)
			if i < len(servers) && v.Prefix.Contains(servers[i]) {
				own.Gateways = append(own.Gateways, a)
				if isAlone(all, at) {
					own.Inner = append(own.Inner, a)
				}
			}
		}
		groups[name] = own
	}
	return groups
}

// lacksVIP reports whether s belongs into Services.WithoutVIP. vips are all those of the table, sorted.
func lacksVIP(s *ipvs.Service, table ipvs.Table, vips []ipvs.VIP) bool {
	if !table.ListsVIPs() || len(vips) == 0 || s.Key.FWMark != 0 || bool(s.NoVIP) {
		return false
	}

	_, found := slices.BinarySearchFunc(vips, s.Key.Addr, func(v ipvs.VIP, a netip.Addr) int { return v.Prefix.Addr().Compare(a) })
	return !found
}

// isAlone reports whether one of the sorted VIPs is the only one in its network.
func isAlone(vips []ipvs.VIP, i int) bool {
	shares := func(j int) bool { return j >= 0 && j < len(vips) && vips[i].Prefix.Contains(vips[j].Prefix.Addr()) }
	return !shares(i-1) && !shares(i+1)
}

// IsClosed reports whether a service takes no connections because an operator has left it no server.
func IsClosed(s *ipvs.Service, effective ipvs.Effective) bool {
	c := conditionOf(s, effective)
	return c == closed || c == empty
}

// IsDead reports whether all servers of a service fail their checks, and it has no backups.
func IsDead(s *ipvs.Service, effective ipvs.Effective) bool {
	c := conditionOf(s, effective)
	return c == dead || c == ignored
}

// HasWeight reports whether the kernels give the new connections of a service to any server.
func HasWeight(service ipvs.ServiceKey, effective ipvs.Effective) bool {
	inKernel := effective.Table().Service(service)
	return inKernel != nil && slices.ContainsFunc(inKernel.Destinations, func(d ipvs.Destination) bool { return d.Weight > 0 })
}

func conditionOf(s *ipvs.Service, effective ipvs.Effective) condition {
	if len(s.Destinations) == 0 {
		return empty
	}
	open, verdict := HasWeight(s.Key, effective), effective.Verdicts().Of(s.Key)
	if open && len(verdict.Shares) == 0 {
		return works
	}
	switch standing := s.Standing(verdict, effective.Drains()); {
	case !open && (standing.Healthy < standing.Servers || standing.Down && standing.Servers > 0):
		return dead
	case !open:
		return closed
	case standing.Healthy > 0 || standing.Servers == 0:
		return works
	case standing.Ignored:
		return ignored
	}
	return onBackups
}

// servers returns why clients of the group's services get nothing from d, and whether any service may still work.
func (f Facts) servers(d Director) (list []Cause, working bool) {
	s := f.Services
	refusing := map[netip.Addr]int{}
	down := s.down() - min(d.Refuted, s.Ignored.Count)
	if d.Refuted >= s.Ignored.Count {
		s.Ignored = Some{}
	}
	for _, u := range d.Unserved {
		// A service whose checks are ignored has been counted already.
		if u.All && refusing[u.Service.Addr] < s.open[u.Service.Addr] {
			refusing[u.Service.Addr]++
			down++
		}
	}
	working = down < s.Total
	lost := func(a netip.Addr) bool { return s.open[a]+s.open[netip.Addr{}] <= refusing[a] && !d.Listens }
	runs := slices.ContainsFunc(d.Checks, func(c Check) bool { return IsProgram(c.Kind) && c.Failure == "" })
	add := func(c Cause, wholeVIP bool) {
		c.Kind, c.Presumed = Servers, s.Ignored.Count > 0
		planned := len(c.Codes) == 0
		switch {
		case !working && !f.hasOtherClients(d):
			// An operator may keep a service unused beside a program whose ports are not known.
			c.Reach, c.Unsure = Everyone, planned && runs
		case !working && !planned:
			// That all services have failed is an outage, whatever else the group has.
			c.Reach, c.Outage = WholeVIP, true
		case wholeVIP, !working && !d.Listens:
			c.Reach = WholeVIP
		}
		c.Title = cmp.Or(c.Title, c.Text)
		list = append(list, c)
	}
	for _, u := range d.Unserved {
		c := Cause{Node: d.Name, Text: "in " + u.Service.String() + ", " + u.Cause, Title: "some clients of " + u.Service.String() + " get nothing"}
		c.Fault.Service = u.Service
		c.Codes = []fault.Code{fault.ServerSetup, fault.ServerSilent, fault.ServersFull}
		if u.All {
			c.Title = "new clients of " + u.Service.String() + " get nothing"
		}
		add(c, u.All && lost(u.Service.Addr))
	}
	checks := []fault.Code{fault.NoHealthyServer, fault.FewHealthyServers}
	for _, kind := range []struct {
		services Some
		text     string
		codes    []fault.Code
		failed   bool
	}{
		{s.Dead, "no healthy server in ", checks, true},
		{s.Ignored, "no healthy server in ", checks, true},
		{s.OnBackups, "no healthy server in ", checks, false},
		{s.Closed, "no server takes new connections in ", nil, false},
		{s.Empty, "no server in ", nil, false},
	} {
		if kind.services.Count > 0 {
			c := Cause{Text: kind.text + kind.services.String(), Codes: kind.codes, Fault: api.Fault{Service: kind.services.Key}}
			add(c, kind.failed && slices.ContainsFunc(s.dead, lost))
		}
	}
	return list, working
}
