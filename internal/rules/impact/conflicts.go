package impact

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Conflict describes valid keys of a service that do not work together. The rules follow net/netfilter/ipvs.
type Conflict struct {
	Code, Effect, Remedy string
	Fails                bool // connections may fail now; otherwise they are only balanced badly, or suffer in a move
}

func (c Conflict) warning() api.Warning {
	return api.Warning{Code: c.Code, Message: c.Effect + "; " + c.Remedy}
}

// Conflicts returns the conflicts of s, which is a service of t, or nil.
func Conflicts(t ipvs.Table, s *ipvs.Service) []Conflict {
	found := append(heldSources(t, s), ownConflicts(t, s)...)
	if s != nil {
		if c, ok := sharingPorts(t.Services(), s.Destinations)[s.Key]; ok {
			found = append(found, c)
		}
	}
	return found
}

// ownConflicts returns those that do not need a visit to all services.
func ownConflicts(t ipvs.Table, s *ipvs.Service) []Conflict {
	if s == nil || len(s.Destinations) == 0 {
		return nil
	}
	c := conflicts{Service: s, table: t, onePacket: s.Flags&ipvs.OnePacket != 0, persistent: s.Persistence.Timeout > 0}
	for _, d := range s.Destinations {
		if d.Weight > 0 && !d.Backup {
			c.servers++
			c.weight += int64(d.Weight)
		}
	}
	c.forwarding()
	c.ftp()
	c.protocols()
	c.balancing()
	c.hashing()
	c.health()
	return c.found
}

// newConflicts returns the ownConflicts that want has in next, and have did not have in old.
func newConflicts(old, next ipvs.Table, have, want *ipvs.Service) []Conflict {
	found := ownConflicts(next, want)
	if len(found) == 0 {
		return nil
	}
	known := ownConflicts(old, have)
	return slices.DeleteFunc(found, func(c Conflict) bool { return slices.Contains(known, c) })
}

type conflicts struct {
	*ipvs.Service
	table                 ipvs.Table
	onePacket, persistent bool
	servers               int   // destinations that share the clients
	weight                int64 // of servers
	found                 []Conflict
}

func (c *conflicts) add(applies bool, effect, remedy string) {
	if applies {
		c.found = append(c.found, Conflict{OddKeys, effect, remedy, false})
	}
}

// fails is add for a conflict that makes connections fail.
func (c *conflicts) fails(applies bool, effect, remedy string) {
	if applies {
		c.found = append(c.found, Conflict{OddKeys, effect, remedy, true})
	}
}

func (c *conflicts) any(f func(ipvs.Destination) bool) bool {
	return slices.ContainsFunc(c.Destinations, f)
}

func (c *conflicts) uses(schedulers ...string) bool { return slices.Contains(schedulers, c.Scheduler) }

func masq(d ipvs.Destination) bool    { return d.Forward == ipvs.Masq }
func limited(d ipvs.Destination) bool { return d.Upper > 0 }

func (c *conflicts) forwarding() {
	// The engine sip makes an entry for each packet from a server.
	c.fails(c.onePacket && c.Persistence.Engine == "" && c.any(masq),
		"with one-packet and masq, clients get no answers over UDP, because the kernel keeps no entry by which to translate them",
		"unless the traffic is one-way, remove the flag, or use droute or tunnel")
	c.fails(c.any(func(d ipvs.Destination) bool { return masq(d) && d.Addr.Addr().IsLoopback() }),
		"masq takes no packets from other hosts to a loopback address", "use droute for that server")
	if !c.persistent || c.Key.Port != 0 || c.Key.IsList() {
		return
	}
	// The templates of a mark and of port 0 have no server port.
	const noPort = "give the destinations port 0, and their checks a port"
	first, checked := c.Destinations[0].Addr.Port(), c.Checked() // a port that all share may be there for the checks
	c.fails(c.any(func(d ipvs.Destination) bool {
		return masq(d) && d.Addr.Port() != 0 && (!checked || d.Addr.Port() != first)
	}), "with persistence for a mark or for port 0, masq does not translate ports", "use a service with one port, or "+noPort)
	c.add(c.needsTemplates() && c.any(func(d ipvs.Destination) bool { return d.Addr.Port() != 0 }),
		"persistence for a mark or for port 0 is lost when the VIP moves, because the destinations have ports", noPort)
}

// needsTemplates reports whether a client keeps its server in a move only if the standby can use its synced template.
func (c *conflicts) needsTemplates() bool {
	return c.servers > 1 && !c.table.Sync().Disabled && (!c.uses("mh") || c.Flags&ipvs.MHPort != 0)
}

func (c *conflicts) ftp() {
	if c.Key.IsList() && c.Key.Covers(ipvs.TCP, netip.AddrPortFrom(c.Key.Addr, 21)) && !c.persistent && c.servers > 1 && !c.uses("sh", "mh") {
		c.found = append(c.found, Conflict{FTP, "without persistence, the data connections of FTP may reach another server than their session", "add persistence; see docs/reference/port-lists.md#ftp", false})
	}
	if c.Key.Protocol != ipvs.TCP || c.Key.Port != 21 {
		return
	}
	var effect string
	switch {
	case c.table.Service(ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(c.Key.Addr, 0))) != nil && c.persistent && !c.any(masq):
		return // the standbys bind the templates, whose port is 0, to that service
	case !c.SNAT.IsZero():
		c.found = append(c.found, Conflict{FTP, "with snat, this service does not carry the data connections of FTP, even with ip_vs_ftp", "use a persistent port list for all ports of FTP; see docs/reference/port-lists.md#ftp", true})
		return
	case c.any(masq):
		effect = "FTP with masq needs the module ip_vs_ftp on each director, and sessions that have used passive mode hang when the VIP moves"
	case !c.persistent:
		effect = "without persistence, this service does not carry the data connections of FTP"
	case c.needsTemplates():
		effect = "persistence on port 21 is lost when the VIP moves, so the data connections of FTP may then reach another server than their session"
	default:
		return
	}
	c.found = append(c.found, Conflict{FTP, effect, "use a persistent port list, or a fwmark service, for all ports of FTP; see docs/reference/port-lists.md#ftp", !c.persistent && !c.any(masq)})
}

func (c *conflicts) balancing() {
	udp, marked, several := c.Key.Protocol == ipvs.UDP, c.Key.FWMark != 0, c.servers > 1
	switch {
	case !several:
	case c.uses("dh") && !marked, c.uses("lblc", "lblcr") && udp:
		c.add(true, c.Scheduler+" chooses by the virtual address, so one server gets all clients", "use mh, which chooses by the client's address")
	case c.onePacket && c.uses("lc", "wlc", "sed", "nq", "ovf"):
		c.add(true, "with one-packet, "+c.Scheduler+" has no connections to count, so one server gets all UDP packets", "use rr, wrr or mh")
	case udp && c.uses("sed", "nq", "ovf"):
		c.add(true, c.Scheduler+" counts only established connections, which UDP does not have, so one server gets all clients", "use wlc, wrr or mh")
	case c.uses("rr", "lc", "dh") && c.Health.Quorum <= 1:
		c.add(c.any(func(d ipvs.Destination) bool {
			return d.Weight > 0 && !d.Backup && int64(d.Weight)*int64(c.servers) != c.weight
		}), c.Scheduler+" ignores the differences between the weights", "use wrr, wlc or mh, or equal weights")
	}
	c.fails(c.uses("ovf") && !udp && !c.onePacket && c.servers > 0 && c.weight == int64(c.servers),
		"ovf takes a weight as a limit of connections, so with weight 1 it refuses all but two for each server", "set each weight to the connections that the server can have")
	c.add(c.onePacket && udp && c.any(limited), "with one-packet, there are no connections that upper could limit", "remove one of them")
	c.add(c.onePacket && udp && several && c.persistent && c.Persistence.Engine == "",
		"persistence sends all packets of a client to one server, so one-packet does not spread them", "if they should be spread, remove the persistence")
	if unused := c.Flags & (ipvs.Flag1 | ipvs.Flag2 | ipvs.Flag3); unused != 0 {
		c.add(true, c.Scheduler+" ignores "+unused.String(), "remove that")
	}
}

const shSlots = 256 // of a kernel with the default CONFIG_IP_VS_SH_TAB_BITS

func (c *conflicts) hashing() {
	if !c.uses("sh", "mh", "dh") || len(c.Destinations) < 2 {
		return
	}
	fallback := "add the flag " + c.Scheduler + "-fallback"
	if c.uses("dh") {
		fallback = "use lblc"
	}
	if c.Flags&(ipvs.SHFallback|ipvs.MHFallback) == 0 && (!c.uses("dh") || c.Key.FWMark != 0) {
		idle := c.servers > 0 && c.any(func(d ipvs.Destination) bool { return d.Weight == 0 })
		c.fails(idle && c.uses("dh"), "dh refuses the clients that it assigns to a server of weight 0", fallback)
		c.fails(c.servers > 1 && c.any(limited), c.Scheduler+" refuses the clients of a server that has reached upper, even if others have room", fallback)
	}
	c.fails(c.uses("dh") && c.Health.WhenDown == ipvs.WhenDownDrain,
		"with when_down: drain, dh refuses the clients of a server that is down", "remove when_down")
	c.add(c.uses("sh") && c.servers > 1 && c.weight > shSlots,
		fmt.Sprintf("sh has %d slots, and each server takes as many as its weight, so the last servers get too few clients, or none", shSlots), "use smaller weights, or mh")
	if c.table.AnycastOf(c.Key.Addr) != nil { // see anycastOddities
		return
	}
	if c.uses("mh") {
		full, _ := mhWeights(c.Service)
		c.add(full, mhFull, mhSmaller)
	}
	c.add(c.persistent && c.Persistence.Engine == "" && c.Flags&(ipvs.SHPort|ipvs.MHPort) != 0,
		"persistence sends all connections of a client to one server, so "+c.Scheduler+"-port does not spread them", "remove one of them")
}

func (c *conflicts) health() {
	if !c.Checked() {
		idle := c.Health
		if slices.ContainsFunc(c.Destinations, func(d ipvs.Destination) bool { return d.Backup }) {
			idle.WhenDown = ipvs.WhenDownAuto // it also decides for an unused backup
		}
		c.add(idle != ipvs.Health{}, "health has no effect without checks", "add checks")
	} else {
		up := int64(c.Health.Quorum) + int64(c.Health.Hysteresis)
		c.fails(c.servers > 0 && up > c.weight, "the weights add up to less than health.quorum and hysteresis, so the service cannot come up", "lower these, or raise the weights")
		c.fails(c.Key.Has(ipvs.UDP) && !c.onePacket && c.Health.WhenDown == ipvs.WhenDownDrain && c.Health.RemoveAfter == 0,
			"with when_down: drain, UDP clients that keep sending stay with a server that is down", "remove when_down")
		c.removeAfter()
	}
	c.add(c.any(func(d ipvs.Destination) bool { return d.Backup }) && c.any(func(d ipvs.Destination) bool {
		return !d.Backup && d.Weight > 0 && len(c.ChecksOf(d).List()) == 0
	}) && c.Health.Quorum <= 1, "a server without checks never counts as down, so the backups do not replace it when it fails", "give it checks")
	if name := c.foreignCheck(); name != "" {
		c.add(true, fmt.Sprintf("the check %s does not use %s, so it tests another port than the service's, and fails unless the server listens there too", name, c.Key.Protocol),
			"use a check of the service's protocol, or name the port in the check")
	}
}

// removeAfter warns where the key looks like a delay, but a failed server is removed at once.
func (c *conflicts) removeAfter() {
	switch {
	case c.Health.RemoveAfter == 0:
	case c.table.PersistentClients().StayIn(c.Service):
		c.add(true, "health.remove_after has no effect, because persistent_clients: stay removes a failed server at once", "remove one of the two keys")
	case c.RemovesFailed():
		c.add(true, "health.remove_after concerns only drained servers here, because this service removes other failed servers at once", "to delay that too, set when_down: drain")
	}
}

// foreignCheck returns the name of a check that probes the port of a destination with another protocol, or "".
func (c *conflicts) foreignCheck() string {
	const dns = 53 // whose servers have both protocols
	if c.Key.FWMark != 0 || c.Key.IsList() || c.Key.Port == dns {
		return ""
	}
	var last ipvs.CheckNames
	for _, d := range c.Destinations {
		if c.ChecksOf(d) == last {
			continue
		}
		last = c.ChecksOf(d)
		for _, name := range last.List() {
			check, _ := c.table.Checks().Find(name)
			twin := c.Key
			if twin.Protocol = ipvs.TCP; check.UDP != nil || check.DNS != nil && check.DNS.Over != "tcp" {
				twin.Protocol = ipvs.UDP
			}
			if check.Ping == nil && check.Exec == nil && check.Port == 0 && !check.Address.IsValid() && c.table.Service(twin) == nil {
				return name
			}
		}
	}
	return ""
}
