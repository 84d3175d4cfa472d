package keepalived

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived/internal/syntax"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// defaultPersistence is the time of persistence_timeout without a number, in seconds.
const defaultPersistence = 360

const needsMark = "each director needs the firewall rule that sets the mark %d. All share one table, so all need this same mark, even if their own keepalived.conf has another"

// virtual is a virtual_server being parsed.
type virtual struct {
	*statement
	keys     []ipvs.ServiceKey // without the protocol
	family   ipvs.Family       // 0 while unknown
	protocol ipvs.Protocol
	service  ipvs.Service // settings without key and destinations
	forward  *forwarding
	timings  timings
	weight   int64
	inhibit  bool
	servers  []*server
	written  map[netip.AddrPort]bool // addresses of servers
	sorry    *server
}

// virtualServer converts a virtual_server.
func (c *converter) virtualServer(s *statement) {
	s.Done = true
	v := &virtual{statement: s, weight: 1, written: map[netip.AddrPort]bool{}}
	if !c.addresses(v) {
		s.MarkAll()
		return
	}
	for _, inner := range s.Body {
		inner.Done = true
		if !v.timings.read(c, inner) && !c.setting(v, inner) {
			inner.Done = false
		}
	}
	if len(v.servers) == 0 {
		c.notes.add(Ignored, s.Line, "virtual_server", "%s has no real server, so keepalived leaves it out", s.Rest())
		s.MarkAll()
		return
	}
	c.complete(v)
	c.noteSharedPersistence(v)
	c.dropGroupGranularity(v)
	for _, k := range v.keys {
		if c.added += len(v.servers); c.added > ipvs.MaxDestinations {
			c.notes.Omit(s.Line, "virtual_server", "this and the following virtual servers are left out, because a table has at most %d destinations", ipvs.MaxDestinations)
			return
		}
		c.addService(v, k)
	}
	if slices.Contains(sampleServices, s.Peek()) {
		c.notes.add(Differs, s.Line, "virtual_server", "this is an example in the default keepalived.conf; delete it if you do not use it")
	}
}

// schedulers are those that keepalived knows, in lower case only.
var schedulers = strings.Fields("rr wrr lc wlc lblc lblcr sh mh dh fo ovf sed nq twos")

// sampleServices are in the keepalived.conf that keepalived installs.
var sampleServices = []string{"192.168.200.100 443", "10.10.10.2 1358", "10.10.10.3 1358"}

// addresses reads the address, mark or group of v. It returns false if keepalived ignores v.
func (c *converter) addresses(v *virtual) bool {
	ignored := func(format string, args ...any) bool {
		c.notes.add(Ignored, v.Line, "virtual_server", "keepalived ignores this virtual server, because "+format, args...)
		return false
	}
	switch v.Arg(1) {
	case "group":
		group := c.groups[v.Arg(2)]
		if group == nil {
			return ignored("there is no virtual_server_group %s", v.Arg(2))
		}
		group.Done = true
		if _, read := c.groupEntries[group]; !read {
			c.groupEntries[group] = c.groupKeys(group)
		}
		v.keys = c.groupEntries[group]
		return len(v.keys) > 0 || ignored("the group %s has no valid address", v.Arg(2))
	case "fwmark":
		mark, err := strconv.ParseUint(v.Arg(2), 10, 32)
		if err != nil || mark == 0 {
			return ignored("%q is not a firewall mark", v.Arg(2))
		}
		v.keys = []ipvs.ServiceKey{{FWMark: uint32(mark)}}
		c.notes.add(Todo, v.Line, "virtual_server", needsMark, mark)
		return true
	}
	addr, ok := hostPort(v.Arg(1), v.Arg(2))
	if !ok {
		return ignored("%q is not an address and a port", v.Rest())
	}
	v.family = ipvs.FamilyOf(addr.Addr())
	v.keys = []ipvs.ServiceKey{ipvs.ServiceAt(0, addr)}
	return true
}

// setting reads a statement of a virtual_server, in the order of the file. It returns false if
// nothing here depends on it.
func (c *converter) setting(v *virtual, s *statement) bool {
	switch s.Keyword() {
	case "lb_algo", "lvs_sched":
		if !slices.Contains(schedulers, s.Arg(1)) {
			c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores this line, because there is no scheduler %q; the scheduler is %s",
				s.Arg(1), cmp.Or(v.service.Scheduler, ipvs.DefaultScheduler))
			break
		}
		if old := v.service.Scheduler; old != "" && old != s.Arg(1) {
			c.notes.add(Ignored, s.Line, s.Keyword(), "the last scheduler counts: %s, not %s", s.Arg(1), old)
		}
		v.service.Scheduler = s.Arg(1)
	case "lb_kind", "lvs_method":
		v.forward = c.forwarding(s, v.forward)
	case "protocol":
		switch strings.ToUpper(s.Arg(1)) {
		case "TCP":
			v.protocol = ipvs.TCP
		case "UDP":
			v.protocol = ipvs.UDP
		case "SCTP":
			v.protocol = ipvs.SCTP
		default:
			c.notes.add(Ignored, s.Line, "protocol", "keepalived ignores this line, because %q is not TCP, UDP or SCTP", s.Arg(1))
		}
	case "ops", "flag-1", "flag-2", "flag-3", "sh-port", "sh-fallback", "mh-port", "mh-fallback":
		c.flag(v, s)
	case "persistence_timeout", "persistence_granularity", "persistence_engine":
		c.persistence(v, s)
	case "ip_family":
		family := map[string]ipvs.Family{"inet": ipvs.IPv4, "inet6": ipvs.IPv6}[s.Arg(1)]
		if family == 0 || v.family != 0 && v.family != family {
			c.notes.add(Ignored, s.Line, "ip_family", "keepalived ignores this line, because %q does not fit the address", s.Arg(1))
			break
		}
		v.family = family
	case "quorum":
		n, ok := c.number(s, 1, 1<<31-1, false)
		if !ok {
			n = 1
		}
		v.service.Health.Quorum = int32(n)
	case "hysteresis":
		if n, ok := c.number(s, 0, 1<<31-1, false); ok {
			v.service.Health.Hysteresis = int32(n)
		}
	case "weight":
		if n, ok := c.number(s, 1, 1<<31-1, false); ok {
			v.weight = n
		}
	case "inhibit_on_failure":
		v.inhibit = true
	case "snmp_name":
		if err := ipvs.CheckText(s.Arg(1), ipvs.MaxName); err != nil {
			c.notes.add(Differs, s.Line, "snmp_name", "the service gets no name: %v", err)
			break
		}
		v.service.Name = s.Arg(1)
	case "real_server":
		c.realServer(v, s)
	case "sorry_server":
		v.sorry = c.sorryServer(v, s)
	case "sorry_server_lvs_method":
		if v.sorry == nil {
			c.ignore(s, "there is no sorry_server before it")
			break
		}
		v.sorry.forward = c.forwarding(s, v.sorry.forward)
	default:
		return false
	}
	return true
}

func (c *converter) flag(v *virtual, s *statement) {
	name := s.Keyword()
	if name == "ops" {
		name = "one-packet"
	}
	if owner, _, _ := strings.Cut(name, "-"); (owner == "sh" || owner == "mh") && owner != v.service.Scheduler {
		c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores this line, because lb_algo %s does not come before it; to set the flag, write flags: [%s]", owner, name)
		return
	}
	flag, err := ipvs.ParseFlag(name)
	if err == nil {
		v.service.Flags |= flag
	}
}

func (c *converter) persistence(v *virtual, s *statement) {
	p := &v.service.Persistence
	switch s.Keyword() {
	case "persistence_engine":
		p.Engine = s.Arg(1)
	case "persistence_timeout":
		if s.Count() == 0 {
			p.Timeout = defaultPersistence
			break
		}
		if s.Arg(1) == "0" {
			c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores 0, and the persistence timeout stays %s", orNone(p.Timeout))
			break
		}
		if n, ok := c.number(s, 1, int64(ipvs.MaxTimeout), true); ok {
			p.Timeout = ipvs.Seconds(n)
		}
	case "persistence_granularity":
		family := v.family
		if family == 0 && strings.Contains(s.Arg(1), ".") {
			family = ipvs.IPv4
		}
		if family == ipvs.IPv4 {
			mask, err := netip.ParseAddr(s.Arg(1))
			if err == nil {
				err = ipvs.CheckNetmask(mask)
			}
			if err != nil {
				c.notes.add(Lost, s.Line, s.Keyword(), "the netmask is not valid, so each client address counts as one client: %v", err)
				return
			}
			p.Netmask = mask
		} else {
			n, ok := c.number(s, 1, 128, true)
			if !ok {
				return
			}
			p.Prefix = uint8(n)
		}
		p.Timeout = cmp.Or(p.Timeout, defaultPersistence)
		if v.Arg(1) == "fwmark" {
			v.family = cmp.Or(family, ipvs.IPv6)
		}
	}
}

func orNone(s ipvs.Seconds) string {
	if s == 0 {
		return "none"
	}
	return s.String()
}

// complete sets the defaults that depend on several settings.
func (c *converter) complete(v *virtual) {
	s := &v.service
	if s.Scheduler == "" {
		s.Scheduler = ipvs.DefaultScheduler
	}
	marked := !slices.ContainsFunc(v.keys, func(k ipvs.ServiceKey) bool { return k.FWMark == 0 })
	if !marked {
		if v.protocol == 0 {
			c.notes.add(Differs, v.Line, "virtual_server", "the protocol is missing, so keepalived and the table use UDP; to use TCP, set protocol TCP")
			v.protocol = ipvs.UDP
		}
		if s.Flags&ipvs.OnePacket != 0 && v.protocol != ipvs.UDP {
			c.notes.add(Ignored, v.Line, "ops", "keepalived ignores it, because the protocol is not UDP")
			s.Flags &^= ipvs.OnePacket
		}
		if s.Persistence.Timeout == 0 && slices.ContainsFunc(v.keys, func(k ipvs.ServiceKey) bool { return k.FWMark == 0 && k.Port == 0 }) {
			s.Persistence.Timeout = defaultPersistence
		}
	}
	if marked && v.protocol != 0 {
		c.notes.add(Ignored, v.Line, "protocol", "keepalived ignores %s, because a firewall mark stands for all protocols", v.protocol)
	}
	if s.Persistence.Timeout == 0 {
		if engine := s.Persistence.Engine; engine != "" {
			c.notes.add(Ignored, v.Line, "persistence_engine", "%s has no effect without persistence_timeout", engine)
		}
		s.Persistence = ipvs.Persistence{}
	}
	if v.forward == nil {
		v.forward = &forwarding{method: ipvs.Masq}
	}
	if v.family == 0 && marked {
		v.family = v.familyOfServers()
	}
	c.completeQuorum(v)
}

// familyOfServers returns the family of a firewall-mark service that names none.
func (v *virtual) familyOfServers() ipvs.Family {
	family := ipvs.Family(0)
	for _, s := range v.servers {
		f := ipvs.FamilyOf(s.addr.Addr())
		if s.method(v).method != ipvs.Tunnel {
			return f
		}
		if family != 0 && family != f {
			return ipvs.IPv4
		}
		family = f
	}
	return family
}

// completeQuorum limits the quorum as keepalived does.
func (c *converter) completeQuorum(v *virtual) {
	h := &v.service.Health
	sum := int64(0)
	for _, s := range v.servers {
		sum += s.weightIn(v)
	}
	if int64(h.Quorum) > sum {
		c.notes.add(Ignored, v.Line, "quorum", "%d is above the sum of the weights, so keepalived takes %d", h.Quorum, sum)
		h.Quorum = int32(sum)
	}
	if h.Hysteresis >= max(h.Quorum, 1) {
		c.notes.add(Ignored, v.Line, "hysteresis", "%d is not below the quorum, so keepalived takes %d", h.Hysteresis, max(h.Quorum, 1)-1)
		h.Hysteresis = max(h.Quorum, 1) - 1
	}
	if h.Quorum == 1 {
		h.Quorum = 0 // the default
	}
}

// addService adds the service with key k, or its destinations if it exists, as a kernel does.
func (c *converter) addService(v *virtual, k ipvs.ServiceKey) {
	switch {
	case k.FWMark == 0:
		k.Protocol = v.protocol
	case k.Family == 0:
		k.Family = cmp.Or(v.family, ipvs.IPv4)
	}
	s := v.service
	s.Key, s.Comment = k, syntax.CommentOf(v.Line)
	if k.Family == ipvs.IPv4 {
		s.Persistence.Prefix = 0
	} else {
		s.Persistence.Netmask = netip.Addr{}
	}
	c.addDestinations(v, &s)
	at, exists := c.index[k]
	if !exists {
		c.index[k] = len(c.doc.Services)
		c.doc.Services = append(c.doc.Services, s)
		c.places[k] = v.Line
		return
	}
	first := &c.doc.Services[at]
	c.notes.add(Ignored, v.Line, "virtual_server", "%s is already defined in line %d; keepalived adds these real servers to that definition, and ignores the settings here", k, c.places[k].Number)
	if v.sorry != nil {
		c.notes.add(Differs, v.sorry.Line, "sorry_server", "keepalived uses it when the servers of this block fail, and ipvs-ha when those of all blocks for %s do", k)
	}
	known := c.merged[k]
	if known == nil {
		known = map[netip.AddrPort]bool{}
		for _, d := range first.Destinations {
			known[d.Addr] = true
		}
		c.merged[k] = known
	}
	for _, d := range s.Destinations {
		switch {
		case known[d.Addr]:
		case len(first.Destinations) == ipvs.MaxServiceDestinations:
			c.notes.Omit(v.Line, "real_server", "real servers of %s are left out, because a service has at most %d", k, ipvs.MaxServiceDestinations)
			return
		default:
			known[d.Addr] = true
			if d.Checks == "" && first.Checks != s.Checks {
				d.Checks = cmp.Or(s.Checks, ipvs.NoChecks)
			}
			first.Destinations = append(first.Destinations, d)
		}
	}
}
