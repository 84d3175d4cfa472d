package needs

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Limits of one need, each of whose objects costs a look-up.
const (
	maxServers = 256
	maxSubnets = 256
)

// Of returns the needs of t.
func Of(t ipvs.Table) []Need { return OfDrained(t, ipvs.Drains{}) }

// OfDrained is like Of, but counts drained servers like those of weight 0.
func OfDrained(t ipvs.Table, drains ipvs.Drains) []Need {
	l := newList(t)
	l.drains = drains
	for s := range t.Services() {
		l.addService(s)
	}
	l.addVIPs(t.OwnedVIPs())
	return l.needs
}

// Added returns the needs that a change gives to a service, a server or a VIP. Most changes have none, and so ask no
// director.
func Added(before, after ipvs.Table) []Need {
	l, old := newList(after), newList(before)
	for have, want := range ipvs.Unshared(before, after) {
		if want == nil {
			continue
		}

		had := map[serverNeed]bool{}
		if have != nil {
			old.visit(have, func(k Key, server netip.Addr) { had[serverNeed{k, server}] = true })
		} else if former := before.Service(before.WrittenKey(after.KernelKey(want.Key))); former != nil { // a list with other ports
			for _, name := range modulesOf(former) {
				had[serverNeed{key: Key{Kind: Module, Name: name}}] = true
			}
		}
		l.visit(want, func(k Key, server netip.Addr) {
			certain := k
			certain.Doubtful = false
			if !had[serverNeed{k, server}] && !had[serverNeed{certain, server}] {
				l.add(k, want.Key, server)
			}
		})
	}

	if !before.SameVIPs(after) {
		had := map[ipvs.VIP]bool{}
		for _, v := range before.OwnedVIPs() {
			had[v] = true
		}
		l.addVIPs(slices.DeleteFunc(slices.Clone(after.OwnedVIPs()), func(v ipvs.VIP) bool { return had[v] }))
	}
	return slices.DeleteFunc(l.needs, func(n Need) bool { return hadForHost(before, n.Key) })
}

// A serverNeed is what visit finds. Each server counts, because a host may meet a need for only some.
type serverNeed struct {
	key    Key
	server netip.Addr
}

// hadForHost reports whether k is the same for all services, and t has it already.
func hadForHost(t ipvs.Table, k Key) bool {
	switch k.Kind {
	case Estimation, Conntrack:
		return t.Len() > 0 && (!k.SNAT || t.UsesSNAT())
	case Module: // a service that names another scheduler must not get a stand-in without a word
		if k.Name != schedulerPrefix+ipvs.DefaultScheduler {
			return false
		}
		for s := range t.Services() {
			if s.Scheduler == ipvs.DefaultScheduler {
				return true
			}
		}
	}
	return false
}

// A list gathers the needs of one table.
type list struct {
	table    ipvs.Table
	drains   ipvs.Drains
	groupsOf func(ipvs.ServiceKey) []string

	needs   []Need
	index   map[Key]int
	last    []ipvs.ServiceKey // that each need has counted
	servers map[listedServer]bool
	vips    *vipIndex // nil until a server needs it
}

type listedServer struct {
	need int
	addr netip.Addr
}

func newList(t ipvs.Table) *list {
	return &list{table: t, groupsOf: clients.GroupsOf(t), index: map[Key]int{}, servers: map[listedServer]bool{}}
}

func (l *list) addService(s *ipvs.Service) {
	l.visit(s, func(k Key, server netip.Addr) { l.add(k, s.Key, server) })
}

// visit passes each need of s to found. One that is about servers comes once for each of them.
func (l *list) visit(s *ipvs.Service, found func(k Key, server netip.Addr)) {
	var none netip.Addr
	snat := !s.SNAT.IsZero()
	inUse := func(d ipvs.Destination) bool { return d.Weight > 0 && !l.drains.Cover(s.Key, d.Addr) }

	found(Key{Kind: Estimation}, none)
	for _, name := range modulesOf(s) {
		found(Key{Kind: Module, Name: name}, none)
	}

	for _, group := range l.groupsOf(s.Key) {
		found(Key{Kind: Conntrack, Group: group, SNAT: snat}, none)

		own := Key{Group: group, Family: s.Key.Family, Marked: s.Key.FWMark != 0}
		if l.table.AnycastOf(s.Key.Addr) != nil { // a director withdraws single addresses
			own.Anycast = s.Key.Addr
		}
		of := func(kind Kind) Key {
			k := own
			k.Kind = kind
			return k
		}

		if own.Marked {
			k := of(Mark)
			k.Mark = s.Key.FWMark
			k.Doubtful = !slices.ContainsFunc(s.Destinations, inUse)
			found(k, none)
		}
		if l.needsFTPHelper(s) {
			found(of(FTPHelper), none)
		}

		for _, d := range s.Destinations {
			server := d.Addr.Addr()
			switch {
			case d.Forward != ipvs.Masq && d.Forward != ipvs.Tunnel, l.onOwner(server, group):
			case d.Forward == ipvs.Tunnel:
				found(of(Tunnel), server)
			default:
				k := of(Forwarding)
				k.SNAT = snat
				k.Doubtful = !inUse(d) || d.Backup || !snat && mayBeOneWay(s)
				found(k, server)
			}
		}
	}
}

// at returns the index of a need, which it adds if it is new.
func (l *list) at(k Key) int {
	i, known := l.index[k]
	if !known {
		i = len(l.needs)
		l.index[k] = i
		l.needs = append(l.needs, Need{Key: k})
		l.last = append(l.last, ipvs.ServiceKey{})
	}
	return i
}

func (l *list) add(k Key, service ipvs.ServiceKey, server netip.Addr) {
	i := l.at(k)
	n := &l.needs[i]
	if n.Services == 0 {
		n.Service = service
	}
	if l.last[i] != service {
		l.last[i] = service
		n.Services++
	}

	if one := (listedServer{i, server}); server.IsValid() && len(n.Servers) < maxServers && !l.servers[one] {
		l.servers[one] = true
		n.Servers = append(n.Servers, Server{Addr: server, Service: service, Networks: l.indexed().networksTo(server)})
	}
}

// addVIPs must follow the services.
func (l *list) addVIPs(vips []ipvs.VIP) {
	add := func(k Key, v ipvs.VIP) {
		k.Name = v.Network
		i := l.at(k)
		l.needs[i].VIPs = append(l.needs[i].VIPs, v.Prefix)
	}
	for _, v := range vips {
		a := v.Prefix.Addr()
		add(Key{Kind: Announcement, Group: l.table.GroupName(a)}, v)
		if a.Is4() && !l.isGateway(v) {
			add(Key{Kind: ReversePath, Routed: !v.Routes.IsZero() || !v.Rules.IsZero()}, v)
		}
	}
}

// isGateway reports whether v is there only for servers with masq in its subnet, and so has no remote clients.
func (l *list) isGateway(v ipvs.VIP) bool {
	inSubnet := func(s Server) bool { return v.Prefix.Contains(s.Addr) }
	if v.Prefix.IsSingleIP() || !slices.ContainsFunc(l.needs, func(n Need) bool { return n.Kind == Forwarding && slices.ContainsFunc(n.Servers, inSubnet) }) {
		return false
	}
	return !l.indexed().balances(l.table, v.Prefix.Addr())
}

// onOwner reports whether a server is on whichever director owns the group.
func (l *list) onOwner(server netip.Addr, group string) bool {
	return server.IsLoopback() || l.indexed().all[server] && l.table.GroupName(server) == group
}

// needsFTPHelper reports whether only ip_vs_ftp could lead the data connections of s to its servers.
func (l *list) needsFTPHelper(s *ipvs.Service) bool {
	const ftp = 21
	masq := func(d ipvs.Destination) bool { return d.Forward == ipvs.Masq }
	if s.Key.Protocol != ipvs.TCP || s.Key.Port != ftp || !s.SNAT.IsZero() || !slices.ContainsFunc(s.Destinations, masq) {
		return false
	}

	for list := range l.table.Lists() {
		if list.Addr == s.Key.Addr {
			return false
		}
	}
	return l.table.Service(ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(s.Key.Addr, 0))) == nil
}

// The names of modules begin with these.
const (
	schedulerPrefix = "ip_vs_"
	enginePrefix    = "ip_vs_pe_"
)

func modulesOf(s *ipvs.Service) []string {
	names := []string{schedulerPrefix + s.Scheduler}
	if engine := s.Persistence.Engine; engine != "" {
		names = append(names, enginePrefix+engine)
	}
	return names
}

// InModule returns what the module of a need of the kind Module has: a scheduler or a persistence engine.
func (k Key) InModule() (scheduler, engine string) {
	if engine, found := strings.CutPrefix(k.Name, enginePrefix); found {
		return "", engine
	}
	return strings.TrimPrefix(k.Name, schedulerPrefix), ""
}

// answered has the UDP ports whose clients wait for a reply: DNS, Kerberos, NTP, SNMP, QUIC, IKE, OpenVPN, RADIUS, STUN,
// SIP and WireGuard.
var answered = []uint16{53, 88, 123, 161, 443, 500, 4500, 1194, 1812, 1813, 3478, 5060, 51820}

// mayBeOneWay reports whether the servers of s may never reply, as with syslog.
func mayBeOneWay(s *ipvs.Service) bool {
	if s.Flags&ipvs.OnePacket != 0 && s.Persistence.Engine == "" && !s.Key.Has(ipvs.TCP) { // no reply is translated
		return true
	}
	covers := func(port uint16) bool {
		return s.Key.Port == port || s.Key.IsList() && s.Key.Covers(ipvs.UDP, netip.AddrPortFrom(s.Key.Addr, port))
	}
	return s.Key.Protocol == ipvs.UDP && !slices.ContainsFunc(answered, covers)
}

func appendNew[T comparable](list []T, one T) []T {
	if slices.Contains(list, one) {
		return list
	}
	return append(list, one)
}
