package keepalived

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const anycastName = "anycast"

// addressCommand matches a command that only adds or deletes an address, on an interface that answers no ARP.
var addressCommand = lazy.MustCompile(`^(?:/\S*/)?ip (?:-[46] )?(?:a|ad|add|addr|address) (a|ad|add|replace|d|de|del|delete) (\S+) dev (?:lo|dummy\d*)$`)

// anycast converts services whose quorum_up and quorum_down only add and delete their address. A routing daemon
// announces such an address from each host, which is what a group without a fallback does. Other services keep their commands.
func (c *converter) anycast() {
	pairs := map[ipvs.ServiceKey]bool{}
	var found []*notifier
	vips := map[netip.Addr]bool{} // see changesVIP
	for _, v := range c.router.vips {
		vips[v.prefix.Addr()] = true
	}
	for _, n := range c.hooks.virtuals {
		a := n.services[0].Addr
		if a.IsValid() && !vips[a] && changesAddress(n.statement, "quorum_up", a) && changesAddress(n.statement, "quorum_down", a) &&
			!slices.ContainsFunc(n.services, func(k ipvs.ServiceKey) bool { return k.Addr != a }) {
			found = append(found, n)
			for _, k := range n.services {
				pairs[k] = true
			}
		}
	}
	if len(found) == 0 {
		return
	}
	obstacles, room := c.anycastObstacles(pairs), ipvs.MaxGroupVIPs
	for _, v := range c.router.tableVIPs() {
		room -= points(1, v.unit.group != "")
	}
	group, added := ipvs.Group{Name: anycastName, Everywhere: true, NoFallback: true}, map[netip.Addr]bool{}
	for _, n := range found {
		a, at := n.services[0].Addr, n.Last("quorum_up")
		obstacle := obstacles[a]
		if obstacle == "" && !added[a] && len(added) == room {
			obstacle = "the groups are full"
		}
		if obstacle != "" {
			c.notes.add(Differs, at.Line, "quorum_up", "the commands that add and delete the address stay commands. It cannot be an anycast address of a group, because %s", obstacle)
			continue
		}
		if n.anycast = true; !added[a] {
			group.VIPs, added[a] = append(group.VIPs, a), true
		}
		for _, s := range n.All("quorum_up", "quorum_down") {
			s.MarkAll()
		}
		c.notes.add(Todo, at.Line, "quorum_up", "the commands only add and delete the address of the service, so it is in the group anycast: each director has it while all its services have their quorum, and not while its agent is stopped. "+
			"The routing daemon must announce the addresses of the interface ipvs-serve, and exclude ipvs-hidden, where a withdrawn address stays; see docs/reference/anycast.md. "+
			`In BIRD's protocol direct, the list of interfaces is "*" unless you have one; begin it with: %s`, verbatim(`-"ipvs-hidden", "ipvs-serve",`))
	}
	if len(group.VIPs) > 0 {
		slices.SortFunc(group.VIPs, netip.Addr.Compare)
		c.doc.Groups = ipvs.Groups{group}
	}
}

// changesAddress reports whether v has one statement with that keyword, which adds a for quorum_up, or else deletes it.
func changesAddress(v *statement, keyword string, a netip.Addr) bool {
	found := v.All(keyword)
	if len(found) != 1 {
		return false
	}
	args, user := found[0].Command() // if it is no such command, healthHook converts it
	parts := addressCommand().FindStringSubmatch(strings.Join(args, " "))
	if parts == nil || strings.HasPrefix(parts[1], "d") != (keyword == "quorum_down") || len(user) > 2 || slices.ContainsFunc(user, func(name string) bool { return name != "root" }) {
		return false
	}
	prefix, err := ipvs.ParsePrefix(parts[2])
	return err == nil && prefix == netip.PrefixFrom(a, a.BitLen())
}

// anycastObstacles returns why addresses cannot be in a group. pairs are the services that add and delete theirs.
func (c *converter) anycastObstacles(pairs map[ipvs.ServiceKey]bool) map[netip.Addr]string {
	obstacles := map[netip.Addr]string{}
	for _, s := range c.doc.Services {
		switch {
		case slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return d.Forward == ipvs.Masq }):
			obstacles[s.Key.Addr] = "one of its services uses NAT"
		case !pairs[s.Key] && s.Checked():
			obstacles[s.Key.Addr] = "it would also be withdrawn when a service without these commands is down. If that is right for you, put the address into a group with everywhere: true and fallback: none, add it to vip.allow, and delete its entries in hooks.services; see docs/reference/anycast.md"
		}
	}
	for k := range pairs {
		if (ipvs.Groups{{Name: anycastName, Everywhere: true, VIPs: []netip.Addr{k.Addr}}}).Validate() != nil {
			obstacles[k.Addr] = "it is not valid there"
		}
	}
	return obstacles
}

// inGroup reports whether a is an address of the group that anycast has made.
func (c *converter) inGroup(a netip.Addr) bool {
	return slices.ContainsFunc(c.doc.Groups, func(g ipvs.Group) bool {
		_, found := slices.BinarySearchFunc(g.VIPs, a, netip.Addr.Compare)
		return found
	})
}
