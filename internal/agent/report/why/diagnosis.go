package why

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/unserved"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/forwarding"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	seeStatus = "run ipvs-ha status, and repair what it reports"
	noneFound = "whether the client's packets arrive: no connection was found, but not all could be listed"
	unheard   = "the client's packets do not arrive, or its connections were idle for too long"

	onlyClosed = "%s, but the client has only closed connections to it (%s), and its new ones do not go there"
)

// A diagnosis holds what a director knows about a client and a service. Its methods do no I/O.
type diagnosis struct {
	now     time.Time
	node    string // that director
	client  netip.Addr
	key     ipvs.ServiceKey
	asked   ipvs.ServiceKey // key, or one port of that list
	table   ipvs.Table      // see ipvs.Effective.Merged
	drains  ipvs.Drains
	history []*fsm.Revision

	blocked string // why the director is not serving; empty: it is serving
	address address
	way     *way        // nil: the kernel was not asked
	faults  []api.Fault // of the director
	rival   *vip.Rival  // nil: no other host answers ARP for the address, or the director could not ask

	listeners *listeners // nil unless the address is a VIP, and the table lacks the service

	servers []ipvs.DestinationEntry // in the kernel
	missing error                   // why servers is empty; nil: the kernel has the service
	health  []api.ServerHealth      // of all destinations in the table

	flows   []flow            // between the client and this service
	partial bool              // flows may be incomplete
	others  []ipvs.ServiceKey // other services that the client has connections to

	directors []netip.Addr // the servers with masq that are directors
	ownServer netip.Addr   // the one of them that is this host
	ownClient bool         // the client is this host
	director  bool         // the client is a director

	idle      ipvs.Seconds // after which the kernel forgets a TCP session; 0: unknown
	sysctls   sysctls
	firewall  []firewall.Finding
	dnat      []firewall.Finding
	kubeProxy *fault.Fault // nil: it deletes no services
}

// address is the state of a service's virtual address on its owner.
type address struct {
	managed bool      // the cluster moves the address
	serves  bool      // the director may accept packets to virtual addresses
	fence   vip.Fence // FenceOff: it does not protect the address
	link    string    // its interface
	unasked error     // why it is unknown whether another host answers ARP for it
	fault   string    // why the director does not have the address; empty: it has the address
}

// sysctls are the settings of a director that affect connections.
type sysctls struct {
	endsDeleted bool // net.ipv4.vs.expire_nodest_conn: connections to deleted destinations end
	leavesZero  bool // net.ipv4.vs.expire_quiescent_template: persistence ignores destinations of weight 0
	forwards    bool // the director routes packets of the client's address family
	refuses     bool // conntrack is so near nf_conntrack_max that services with SNAT get no new connections
}

// findings collects the result of a diagnosis.
type findings struct {
	api.WhyService
	alike map[api.CauseCode]int // number of causes with the same code; only the first is listed
}

func (f *findings) fact(format string, args ...any) {
	f.Facts = append(f.Facts, fmt.Sprintf(format, args...))
}

func (f *findings) unexamined(format string, args ...any) {
	f.Unexamined = append(f.Unexamined, fmt.Sprintf(format, args...))
}

func (f *findings) cause(code api.CauseCode, message, remedy string) {
	if f.alike[code]++; f.alike[code] == 1 {
		f.Causes = append(f.Causes, api.Cause{Code: code, Message: message, Remedy: remedy})
	}
}

// judge explains why the client's connections fail.
func (d diagnosis) judge() api.WhyService {
	f := &findings{WhyService: api.WhyService{Service: d.key}, alike: map[api.CauseCode]int{}}
	d.judgeDNAT(f)
	d.judgeOwnAddress(f)
	if s := d.table.Service(d.key); s == nil {
		if d.listeners != nil {
			d.judgeAddress(f)
			d.judgeWay(f, nil)
		}
		d.judgeFirewall(f, firewall.Opening) // a program on the director may have the port
		if len(f.Causes) == 0 {
			d.doubt(f, firewall.Opening, netip.AddrPort{})
		}
		if d.listeners == nil || !d.judgeListener(f) {
			d.judgeAbsence(f)
		}
		d.doubtMarks(f)
	} else {
		f.Name = s.Name
		d.judgeAddress(f)
		d.judgeWay(f, s)
		d.judgeFirewall(f, firewall.Opening, firewall.Later, firewall.Replies)
		if k := d.kubeProxy; k != nil {
			f.cause(api.CauseKubeProxy, k.Message, k.Remedy)
		}
		d.judgeSource(f, s)
		assigned := d.judgeFlows(f, s)
		if d.missing != nil {
			f.cause(api.CauseNotServed, fmt.Sprintf("the kernel of %s does not have the service: %v", d.node, d.missing), seeStatus)
		} else if !assigned {
			d.judgeServers(f, s)
		}
		d.judgeSilence(f, s)
		d.judgeFirewall(f, firewall.Closing) // after that, because it does not explain silence
		d.judgeUnseen(f, s)
		for _, c := range impact.Conflicts(d.table, s) {
			switch {
			case c.Fails:
				f.Causes = append(f.Causes, api.Cause{Code: api.CauseKeys, Message: c.Effect, Remedy: c.Remedy})
			case c.Code == impact.SNATProtocol:
				f.unexamined("whether the protocol works: %s; %s", c.Effect, c.Remedy)
			default:
				f.fact("%s; %s", c.Effect, c.Remedy)
			}
		}
	}
	for i, c := range f.Causes {
		f.Causes[i].Message = shorten.AndMore(c.Message, max(1, f.alike[c.Code]))
	}
	return f.WhyService
}

// doubtMarks names the services that may have a VIP's port although it has no service of its own.
func (d diagnosis) doubtMarks(f *findings) {
	var marks []ipvs.ServiceKey
	for s := range d.table.Services() {
		if s.Key.FWMark != 0 && s.Key.Family == d.key.Family {
			marks = append(marks, s.Key)
		}
	}

	if len(marks) > 0 && impact.IsVIP(d.table, d.key.Addr) {
		f.unexamined("whether a firewall rule marks these packets for %s, which then needs no program or service on the port; to examine that, run: ipvs-ha why %s %s",
			shorten.SomeOf(marks), d.client, marks[0])
	}
}

// judgeAbsence explains that the table lacks the service.
func (d diagnosis) judgeAbsence(f *findings) {
	message := fmt.Sprintf("the table has no service %s", d.key)
	remedy := "check the address and the port, or add the service"
	near, deletion := d.near(), d.deletion()
	switch {
	case len(near) > 0:
		remedy = "add the service, or have the client use another one at this address: " + shorten.SomeOf(near)
	case deletion == nil && d.key.FWMark == 0 && !impact.IsVIP(d.table, d.key.Addr):
		message, remedy = d.key.Addr.String()+" is not a VIP, and has no service", "check the address; to see the VIPs, run: ipvs-ha vip list"
	}
	if deletion != nil {
		message += "; it was deleted " + d.by(deletion)
	}
	f.cause(api.CauseNoService, message, remedy)
}

// deletion returns the revision that deleted the service, or nil.
func (d diagnosis) deletion() *fsm.Revision {
	return d.since(func(t ipvs.Table) bool { return t.Service(d.key) == nil })
}

// near returns the services on the address.
func (d diagnosis) near() (list []ipvs.ServiceKey) {
	for s := range d.table.Services() {
		if s.Key.FWMark == 0 && s.Key.Addr == d.key.Addr {
			list = append(list, s.Key)
		}
	}
	return list
}

// judgeAddress follows the client's packets to the director.
func (d diagnosis) judgeAddress(f *findings) {
	if d.blocked != "" {
		f.cause(api.CauseNotServed, d.node+" does not serve: "+d.blocked, seeStatus)
	}
	switch a := d.address; {
	case d.key.FWMark != 0:
	case d.table.AnycastOf(d.key.Addr) != nil: // see carriers
	case !a.managed:
		f.fact("%s does not take %s itself: other programs bring its packets there", d.node, d.key.Addr)
	case a.fault != "":
		f.cause(api.CauseNotServed, fmt.Sprintf("%s does not have %s: %s", d.node, d.key.Addr, a.fault), seeStatus)
	case !a.serves:
		f.cause(api.CauseNotServed, d.node+" drops packets to virtual addresses, because it has no lease", seeStatus)
	case a.fence == vip.FenceOff:
		f.fact("%s has %s", d.node, d.key.Addr)
	default:
		f.fact("%s has %s, and its fence is %s", d.node, d.key.Addr, a.fence)
	}
	if err := d.address.unasked; err != nil {
		f.unexamined("whether another host answers ARP for %s: %v", d.key.Addr, err)
	}
	if d.rival != nil {
		name := d.rival.MAC
		if len(d.rival.Addresses) > 0 {
			name = fmt.Sprintf("%s (%s)", d.rival.Addresses[0], name)
		}
		f.cause(api.CauseAddress, fmt.Sprintf("another host answers ARP for %s: %s; client packets go there and bypass %s", d.key.Addr, name, d.node),
			"if that host is a real server, run there: sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2; otherwise remove the address there")
	}
}

// judgeFlows examines the connections in the kernel. It reports whether persistence has assigned the client's next
// connection to a server.
func (d diagnosis) judgeFlows(f *findings, s *ipvs.Service) (assigned bool) {
	var working, unanswered []string
	stay := d.table.PersistentClients().StayIn(s)
	for _, one := range d.flows {
		var destination ipvs.Destination
		i := slices.IndexFunc(s.Destinations, one.with)
		if i >= 0 {
			destination = s.Destinations[i]
		}
		entry, inKernel := d.entry(destination.Addr)
		health := d.healthOf(destination.Addr)

		// Closed connections prove nothing about now, unless the client's next one may go to the same server.
		kept := assigned && slices.ContainsFunc(d.flows, func(t flow) bool { return t.Template() && t.with(destination) })
		past := one.closed() && entry.Weight == 0 && !kept
		drainedAndBroken := health.State == api.ServerDrained && (health.Failing || health.Phase == ipvs.PhaseOut)

		switch {
		case one.Template() && stay && inKernel && entry.Weight == 0:
			assigned = !d.sysctls.leavesZero || assigned
			d.judgeStaying(f, one, health)
		case one.Template() && (!inKernel || entry.Weight == 0 && d.sysctls.leavesZero):
			f.fact("persistence had assigned the client to %s; its next connection goes to another server", one.Server)
		case one.Template() && entry.Weight == 0:
			assigned = true
			f.cause(api.CauseWeight, fmt.Sprintf("%s has weight 0, but persistence sends the client's new connections there for %s more", one.Server, api.Age(int64(one.Expires))),
				"run on each director: sysctl -w net.ipv4.vs.expire_quiescent_template=1")
		case one.Template():
			assigned = true
			f.fact("persistence keeps the client on %s for %s more", one.Server, api.Age(int64(one.Expires)))
		case past && i < 0:
			f.fact(onlyClosed, one.Server.String()+" is not in the table", one.counts())
		case past && drainedAndBroken:
			f.fact(onlyClosed, drainedText(health), one.counts())
		case past && health.State == api.ServerDown:
			f.fact(onlyClosed, d.down(health), one.counts())
		case i < 0:
			d.judgeDeleted(f, one)
		case drainedAndBroken:
			d.judgeDrained(f, s, one, health)
		case health.State == api.ServerDown:
			message, remedy := d.down(health)+", and the client has connections to it ("+one.counts()+")", "repair the server; new connections go to others"
			if !slices.ContainsFunc(d.servers, d.works) {
				message, remedy = "no server is healthy: "+message, d.repair()
			}
			if destination.Weight == 0 && health.Phase == ipvs.PhaseLeaving {
				remedy += "; " + d.endNow(health)
			}
			f.cause(api.CauseDown, message, remedy+d.endLater(f, s, health))
		case one.all("SYN_RECV") && d.dropped(destination.Addr):
			f.fact("the client's connections to %s stay half open (%d SYN_RECV)", one.Server, one.states["SYN_RECV"])
		case one.all("SYN_RECV"):
			if destination.Forward == ipvs.Masq {
				d.doubt(f, firewall.Replies, destination.Addr)
			}
			f.cause(api.CauseNoAnswer, fmt.Sprintf("the client gets no replies from %s: its connections stay half open (%d SYN_RECV)", one.Server, one.states["SYN_RECV"]),
				d.wayBack(s, destination, health)+". These connections stay listed for a minute after a repair")
		case one.all("CLOSE"):
			f.cause(api.CauseReset, fmt.Sprintf("%s or the client resets their connections (%d CLOSE)", one.Server, one.states["CLOSE"]),
				fmt.Sprintf("check whether the server works: ipvs-ha check tcp %s", one.Server))
		default:
			working = append(working, one.String())
			if n := one.states["SYN_RECV"]; n > 0 {
				unanswered = append(unanswered, fmt.Sprintf("%s (%d SYN_RECV)", one.Server, n))
			}
			if !health.Deadline.IsZero() {
				f.fact("%s; the client's connections to it end in %s", drainedText(health), d.timeUntil(health.Deadline))
			}
		}
	}
	if len(working) > 0 {
		f.fact("the client has connections to %s", shorten.SomeOf(working))
	}

	// One look cannot tell a lost handshake from one that is under way, so this is no cause.
	if len(unanswered) > 0 {
		f.unexamined("why connections to %s got no answer so far; they may just be opening, but if they stay, run on %s: ipvs-ha doctor", shorten.SomeOf(unanswered), d.node)
	}
	return assigned
}

// judgeDeleted explains connections to a destination that the table lacks.
func (d diagnosis) judgeDeleted(f *findings, one flow) {
	message, remedy := fmt.Sprintf("the client has connections to %s, which is not in the table", one), "have the client reconnect"
	if r := d.since(func(t ipvs.Table) bool {
		s := t.Service(d.key)
		return s == nil || !slices.ContainsFunc(s.Destinations, one.with)
	}); r != nil {
		message = fmt.Sprintf("the client has connections to %s, which was deleted %s", one, d.by(r))
	}
	if !d.sysctls.endsDeleted {
		message += fmt.Sprintf("; the kernel drops their packets for up to %s", api.Age(int64(one.Expires)))
		remedy += ", or add the server again; to end such connections at once, run on each director: sysctl -w net.ipv4.vs.expire_nodest_conn=1"
	}
	f.cause(api.CauseDeleted, message, remedy)
}

// wayBack describes how a real server's replies reach the client.
func (d diagnosis) wayBack(s *ipvs.Service, server ipvs.Destination, health api.ServerHealth) string {
	if server.Forward == ipvs.Masq && !d.sysctls.forwards {
		if server.Addr.Addr().Is6() { // alone, that sysctl can cost a host its default route
			return "set " + forwarding.Sysctl(ipvs.IPv6) + " on each director, with the command that ipvs-ha doctor prints there"
		}
		return "run on each director: sysctl -w " + forwarding.Sysctl(ipvs.IPv4) + "=1"
	}
	remedy := impact.WayBack(s, server, d.client.String())
	if a := server.Addr.Addr(); s.SNAT.IsZero() && a != d.ownServer && slices.Contains(d.directors, a) {
		c, _ := impact.OnDirector(s)
		remedy = c.Remedy
	}
	if server.Forward != ipvs.Masq {
		remedy += "; " + serverprobe.GatewayTrap(ipvs.FamilyOf(d.client))
	}
	if health.State != api.ServerUp && d.key.Protocol == ipvs.TCP && !d.key.IsList() {
		remedy = fmt.Sprintf("check whether the server works: ipvs-ha check tcp %s; if so, %s", server.Addr, remedy)
	}
	return remedy
}

// judgeServers explains why no destination accepts new connections, if that is the case.
func (d diagnosis) judgeServers(f *findings, s *ipvs.Service) {
	if open := slices.DeleteFunc(slices.Clone(d.servers), func(e ipvs.DestinationEntry) bool { return e.Weight == 0 || d.full(e) }); len(open) > 0 {
		if !slices.ContainsFunc(d.servers, d.works) {
			f.fact("no server is healthy, so new connections go to servers that fail their checks")
			for _, e := range open {
				if !slices.ContainsFunc(d.flows, func(one flow) bool { return !one.Template() && one.with(e.Destination) }) { // see judgeFlows
					f.cause(api.CauseDown, "no server is healthy: "+d.down(d.healthOf(e.Addr)), d.repair())
				}
			}
		}
		return
	}
	if len(s.Destinations) == 0 {
		remedy := fmt.Sprintf("add one: ipvs-ha destination add %s ADDRESS", d.key)
		if !d.key.IsList() {
			remedy += ":PORT"
		}
		f.cause(api.CauseNoServer, "the service has no destinations", remedy)
		return
	}
	f.fact("no real server takes new connections")
	for _, one := range s.Destinations {
		e, _ := d.entry(one.Addr)
		health := d.healthOf(one.Addr)
		change := fmt.Sprintf("ipvs-ha destination set %s %s", d.key, one.Addr)
		switch {
		case health.Deleted:
			f.cause(api.CauseNoServer, drainedText(health), fmt.Sprintf("add it again, or another server: ipvs-ha destination add %s ADDRESS", d.key))
		case d.drains.Cover(d.key, one.Addr):
			f.cause(api.CauseDrained, fmt.Sprintf("%s is drained", one.Addr), "undrain it when the work is done; ipvs-ha destination drained says who drained it")
		case one.Weight == 0:
			message := fmt.Sprintf("%s has weight 0", one.Addr)
			if r := d.since(func(t ipvs.Table) bool {
				s := t.Service(d.key)
				if s == nil {
					return false
				}
				former, found := s.Destination(one.Addr)
				return found && former.Weight == 0
			}); r != nil {
				message += ", set " + d.by(r)
			}
			f.cause(api.CauseWeight, message, "run: "+change+" --weight 1")
		case health.State == api.ServerDown, health.State == api.ServerNew:
			f.cause(api.CauseDown, d.down(health), d.repair())
		case d.full(e):
			f.cause(api.CauseFull, fmt.Sprintf("%s is full until it has fewer than %d connections; it has %d, the limit is %d", one.Addr, unserved.Relief(e.Destination), total(e), e.Upper),
				"add servers, or raise the limit: "+change+" --upper NUMBER")
		default:
			f.cause(api.CauseNoServer, fmt.Sprintf("%s does not serve now", one.Addr), "run ipvs-ha health "+d.key.String()+" to learn why")
		}
	}
}

// works reports whether a destination gets new connections, and no check says that it is down.
func (d diagnosis) works(e ipvs.DestinationEntry) bool {
	return e.Weight > 0 && d.healthOf(e.Addr).State != api.ServerDown
}

func (d diagnosis) repair() string {
	return "repair the server; ipvs-ha health " + d.key.String() + " shows all checks"
}

// full reports whether the kernel sends no new connections to a destination, because it has too many. A destination
// that was full stays so for a while, which the kernel does not show. The client's connections can show that it is
// no longer full.
func (d diagnosis) full(e ipvs.DestinationEntry) bool {
	return unserved.Full(e.Destination, total(e), len(d.flows) == 0)
}

// total returns the connections that count toward a destination's limits.
func total(e ipvs.DestinationEntry) int64 {
	return int64(e.ActiveConnections) + int64(e.InactiveConnections)
}

// judgeSilence explains that the kernel has no connection from the client, unless there is another cause.
func (d diagnosis) judgeSilence(f *findings, s *ipvs.Service) {
	switch {
	case len(d.flows) > 0 || len(f.Causes) > 0:
		return
	case s.Flags&ipvs.OnePacket != 0:
		f.unexamined("whether the client's packets arrive and are answered: the kernel keeps no connections of this service (one-packet)")
		return
	case d.partial:
		f.unexamined(noneFound)
		return
	}
	if len(d.others) > 0 {
		f.fact("the client has connections to %s", shorten.SomeOf(d.others))
	}
	d.doubt(f, firewall.Opening, netip.AddrPort{})
	remedy := "run the command again while the client tries to connect; if nothing has changed, check the client's route and the firewalls on the way"
	if d.key.FWMark != 0 {
		remedy += ", and the rule that sets the firewall mark"
	}
	f.cause(api.CauseNoPacket, fmt.Sprintf("%s has no connection of %s with this service: %s", d.node, d.client, unheard), remedy)
}

func (d diagnosis) entry(server netip.AddrPort) (ipvs.DestinationEntry, bool) {
	i := slices.IndexFunc(d.servers, func(e ipvs.DestinationEntry) bool { return e.Addr == server })
	if i < 0 {
		return ipvs.DestinationEntry{}, false
	}
	return d.servers[i], true
}

func (d diagnosis) healthOf(server netip.AddrPort) api.ServerHealth {
	i := slices.IndexFunc(d.health, func(h api.ServerHealth) bool { return h.Address == server })
	if i < 0 {
		return api.ServerHealth{}
	}
	return d.health[i]
}

// down describes a server that is failing its checks.
func (d diagnosis) down(h api.ServerHealth) string {
	text := fmt.Sprintf("%s is %s", h.Address, h.State)
	if !h.Since.IsZero() {
		text += " for " + d.age(h.Since)
	}
	if h.Reason != "" {
		text += fmt.Sprintf(" (%s: %s)", h.Check, h.Reason)
	}
	return text
}

// since returns the revision that made holds true. It returns nil if holds is false for the table, or if the
// history does not go back far enough.
func (d diagnosis) since(holds func(ipvs.Table) bool) *fsm.Revision {
	var last *fsm.Revision
	for _, r := range slices.Backward(d.history) {
		if !holds(r.Table) {
			return last
		}
		last = r
	}
	return nil
}

// by says when a change was made, and by whom.
func (d diagnosis) by(r *fsm.Revision) string {
	text := fmt.Sprintf("at revision %d", r.Number)
	if !r.Time.IsZero() {
		text = fmt.Sprintf("%s ago at revision %d", d.age(r.Time), r.Number)
	}
	if r.By != "" {
		text += " by " + r.By
	}
	return text
}

func (d diagnosis) age(t time.Time) string { return api.Age(int64(max(d.now.Sub(t), 0) / time.Second)) }
