package keepalived

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived/internal/syntax"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// server is a real_server or sorry_server being parsed.
type server struct {
	*statement
	addr         netip.AddrPort // as written; port 0 for none
	forward      *forwarding    // nil: that of the virtual server
	weight       *int64         // nil: that of the virtual server
	upper, lower int64
	inhibit      *bool
	timings      timings
	probes       []probe
}

func (s *server) method(v *virtual) forwarding {
	if s.forward != nil {
		return *s.forward
	}
	if v.forward != nil {
		return *v.forward
	}
	return forwarding{method: ipvs.Masq}
}

func (s *server) weightIn(v *virtual) int64 {
	if s.weight != nil {
		return *s.weight
	}
	return v.weight
}

func (s *server) inhibits(v *virtual) bool {
	if s.inhibit != nil {
		return *s.inhibit
	}
	return v.inhibit
}

// realServer reads a real_server of v.
func (c *converter) realServer(v *virtual, s *statement) {
	addr, ok := hostPort(s.Arg(1), s.Arg(2))
	if !ok {
		c.notes.add(Ignored, s.Line, "real_server", "keepalived ignores this real server, because %q is not an address and a port", s.Rest())
		s.MarkAll()
		return
	}
	if len(v.servers) == ipvs.MaxServiceDestinations {
		c.notes.Omit(s.Line, "real_server", "this and the following real servers are left out, because a service has at most %d", ipvs.MaxServiceDestinations)
		s.MarkAll()
		return
	}
	r := &server{statement: s, addr: addr, forward: v.forward}
	for _, inner := range s.Body {
		inner.Done = true
		if !r.timings.read(c, inner) && !c.serverSetting(r, inner) {
			inner.Done = false
		}
	}
	if family := ipvs.FamilyOf(addr.Addr()); r.method(v).method != ipvs.Tunnel {
		if v.family == 0 && v.Arg(1) != "group" {
			v.family = family
		}
		if v.family != 0 && v.family != family {
			c.notes.add(Ignored, s.Line, "real_server", "keepalived leaves %s out, because the virtual server is %s; only TUN can mix IPv4 and IPv6", addr.Addr(), v.family)
			s.MarkAll()
			return
		}
	}
	if v.written[addr] {
		c.notes.add(Ignored, s.Line, "real_server", "%s is in this virtual server twice; the first one counts", s.Rest())
		s.MarkAll()
		return
	}
	v.servers, v.written[addr] = append(v.servers, r), true
}

// serverSetting reads a statement of a real_server. It returns false if nothing here depends on it.
func (c *converter) serverSetting(r *server, s *statement) bool {
	switch s.Keyword() {
	case "weight":
		if n, ok := c.number(s, 0, 1<<31-1, false); ok {
			r.weight = &n
		}
	case "lvs_method":
		r.forward = c.forwarding(s, r.forward)
	case "uthreshold":
		if n, ok := c.number(s, 0, 1<<31-1, false); ok {
			r.upper = n
		}
	case "lthreshold":
		if n, ok := c.number(s, 0, 1<<31-1, false); ok {
			r.lower = n
		}
	case "inhibit_on_failure":
		if value, ok := c.boolean(s); ok {
			r.inhibit = &value
		}
	default:
		return c.readCheck(r, s)
	}
	return true
}

// sorryServer reads a sorry_server of v.
func (c *converter) sorryServer(v *virtual, s *statement) *server {
	addr, ok := hostPort(s.Arg(1), s.Arg(2))
	if !ok {
		c.notes.add(Ignored, s.Line, "sorry_server", "keepalived ignores this line, because %q is not an address and a port", s.Rest())
		return v.sorry
	}
	if v.sorry != nil {
		c.notes.add(Ignored, s.Line, "sorry_server", "the last sorry_server counts, not %s", v.sorry.Rest())
	}
	one := int64(1)
	return &server{statement: s, addr: addr, forward: v.forward, weight: &one}
}

// addDestinations adds the destinations and checks of v to s.
func (c *converter) addDestinations(v *virtual, s *ipvs.Service) {
	drains, added := 0, make(map[netip.AddrPort]bool, len(v.servers))
	s.Destinations = make([]ipvs.Destination, 0, len(v.servers))
	for _, r := range v.servers {
		d, ok := c.destination(v, r, s)
		if !ok {
			continue
		}
		if added[d.Addr] {
			c.notes.add(Ignored, r.Line, "real_server", "%s is in this virtual server twice, because %s keeps the port; the first one counts", d.Addr, d.Forward)
			continue
		}
		added[d.Addr] = true
		if r.inhibits(v) {
			drains++
		}
		d.Checks = c.checksOf(v, r, d)
		c.hooks.addServer(v, r, s.Key, d.Addr)
		s.Destinations = append(s.Destinations, d)
	}
	if drains > 0 {
		s.Health.WhenDown = ipvs.WhenDownDrain
		if drains < len(s.Destinations) {
			c.notes.add(Differs, v.Line, "inhibit_on_failure", "only some real servers have it; here it applies to all of them (when_down: drain)")
		}
	}
	shareChecks(s)
	c.addBackup(v, s)
}

// addBackup adds the sorry server of v to s.
func (c *converter) addBackup(v *virtual, s *ipvs.Service) {
	if v.sorry == nil {
		return
	}
	d, ok := c.destination(v, v.sorry, s)
	if !ok {
		return
	}
	if slices.ContainsFunc(s.Destinations, func(o ipvs.Destination) bool { return o.Addr == d.Addr }) {
		c.sorryIsReal[s.Key] = true
		c.notes.add(Differs, v.sorry.Line, "sorry_server", "%s is also a real server, and cannot be a backup too; when no server is healthy, the checks are ignored, so all servers get connections, and the quorum moves no client. To send clients only to that host then, add another of its addresses as a destination with backup: true, checks: []", d.Addr)
		return
	}
	d.Backup = true
	if s.Checks != "" {
		d.Checks = ipvs.NoChecks
	}
	s.Destinations = append(s.Destinations, d)
}

// destination returns r as a destination of s.
func (c *converter) destination(v *virtual, r *server, s *ipvs.Service) (ipvs.Destination, bool) {
	f, k := r.method(v), s.Key
	if ipvs.FamilyOf(r.addr.Addr()) != k.Family && f.method != ipvs.Tunnel {
		c.notes.add(Ignored, r.Line, r.Keyword(), "%s cannot serve %s, which is %s; only TUN can mix IPv4 and IPv6", r.addr.Addr(), k, k.Family)
		return ipvs.Destination{}, false
	}
	port := r.addr.Port()
	switch {
	case f.method != ipvs.Masq:
		if port != 0 && port != k.Port {
			c.notes.add(Ignored, r.Line, r.Keyword(), "the port %d has no effect, because %s keeps the port of the virtual server", port, f.method)
		}
		port = k.Port
	case port == 0 && k.FWMark == 0 && v.Arg(1) != "group":
		port = k.Port
	}
	d := ipvs.Destination{
		Addr: netip.AddrPortFrom(r.addr.Addr(), port), Forward: f.method, Tunnel: f.tunnel,
		Weight: int32(r.weightIn(v)), Upper: int32(r.upper), Lower: int32(r.lower), Comment: syntax.CommentOf(r.Line),
	}
	remedy := "add snat: auto to the service"
	if k.Port == 0 || k.Protocol == ipvs.SCTP || s.Flags&ipvs.OnePacket != 0 { // snat is refused; a fwmark has no port
		remedy = "masquerade the clients with your own rule on each director"
	}
	director, byMachine := c.hosts.isDirector(d.Addr.Addr())
	fact := "this real server is a director too"
	if byMachine {
		fact += " (" + onThisMachine + ")"
	}
	switch {
	case !director || byMachine && d.Addr.Addr() == k.Addr: // any host may have a service's address
		unnamed := len(c.router.instances) > 0 && len(c.router.peers) == 0 // only unicast names the directors
		if unnamed && f.method == ipvs.Masq && sameSubnet(k.Addr, d.Addr.Addr()) {
			c.notes.add(Differs, v.Line, "virtual_server", "the service uses NAT, and its real servers seem to be in its own subnet. If they are the directors, or a firewall rule masquerades the clients, %s", remedy+endsAtMove)
		}
	case f.method == ipvs.Masq:
		if k.Port == 0 || port == k.Port { // droute keeps the port
			remedy = "use forward: droute, or else " + remedy
		}
		c.directorServers = append(c.directorServers, directorServer{r.statement, k, fact + ". With NAT, a standby's replies bypass the active director, so its clients time out, unless your own rules rewrite the source; " + remedy + endsAtMove})
	default:
		c.directorServers = append(c.directorServers, directorServer{r.statement, k, fact + ". The agents add the virtual address to lo there; when you switch, remove the address that you have added yourself"})
		if f.method == ipvs.Tunnel && d.Addr.Addr().Is4() && k.Family == ipvs.IPv4 && f.tunnel == (ipvs.TunnelOptions{}) {
			c.notes.add(Todo, r.Line, r.Keyword(), "tunl0 must stay up on this director. Once it has no address, any rp_filter drops its packets, so set this, also in /etc/sysctl.d: %s",
				verbatim("sysctl -w net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.tunl0.rp_filter=0"))
		}
	}
	if d.Lower > d.Upper {
		c.notes.add(Ignored, r.Line, "lthreshold", "%d is above uthreshold, %d, and has no effect", d.Lower, d.Upper)
		d.Lower = 0
	}
	return d, true
}

const endsAtMove = ". With NAT, a move of the VIP can end the connections to a server on a director"

// sameSubnet assumes the usual prefix length, because keepalived needs none.
func sameSubnet(a, b netip.Addr) bool {
	return netip.PrefixFrom(a, map[bool]int{true: 24, false: 64}[a.Is4()]).Contains(b)
}

// shareChecks moves the most common checks from the destinations to the service.
func shareChecks(s *ipvs.Service) {
	count := map[ipvs.CheckNames]int{}
	best := ipvs.CheckNames("")
	for _, d := range s.Destinations {
		count[d.Checks]++
		if count[d.Checks] > count[best] {
			best = d.Checks
		}
	}
	s.Checks = best
	for i, d := range s.Destinations {
		switch {
		case d.Checks == best:
			s.Destinations[i].Checks = ""
		case d.Checks == "":
			s.Destinations[i].Checks = ipvs.NoChecks
		}
	}
}
