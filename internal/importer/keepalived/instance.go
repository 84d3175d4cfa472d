package keepalived

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// router is what the VRRP part of the configuration says about this host and its peers.
type router struct {
	instances  []*instance
	units      []*unit
	syncGroups map[*statement]*unit
	apart      bool        // the units are on different hosts at times
	groups     ipvs.Groups // with one owner; finishVIPs adds their addresses
	vips       []address
	repeats    []address          // further lines with one of vips
	vipIndex   map[netip.Addr]int // in vips
	main       string             // the interface of most VIPs
	sync       string             // the interface of lvs_sync_daemon
	source     string             // this host's address
	peers      []string           // the other hosts' addresses
	tracked    []trackUse
	failback   time.Duration // cluster.failback

	restartSync func() // adds the note about the sync id, if the table keeps connection sync; may be nil
}

type instance struct {
	*statement
	unit          *unit
	interfaceName string
	priority      int64
	master        bool
	id            int         // virtual_router_id; 0: none
	family        ipvs.Family // of virtual_ipaddress; 0: it has no address
}

// address is a VIP with its interface.
type address struct {
	at            line
	prefix        netip.Prefix
	interfaceName string
	label         string
	in            *instance // of the line
	unit          *unit     // with which it moves
}

// tableVIPs returns the VIPs for which a table has room.
func (r *router) tableVIPs() []address { return r.vips[:min(len(r.vips), ipvs.MaxVIPs)] }

// Defaults of keepalived.
const (
	defaultInterface = "eth0"
	defaultPriority  = 100
)

// unknownInterface is a placeholder in the agents' configurations.
const unknownInterface = "INTERFACE"

// instances converts vrrp_instance, vrrp_sync_group and all that they refer to.
func (c *converter) instances(root *statement) {
	r := &c.router
	r.vipIndex = map[netip.Addr]int{}
	standard := defaultInterface
	for _, g := range root.All("global_defs") {
		if s := g.Last("default_interface"); s != nil {
			standard = c.interfaceName(s, 1)
		}
	}
	for _, s := range root.All("vrrp_instance") {
		r.instances = append(r.instances, c.instance(s, standard))
	}
	c.forgetVIPs()
	for _, i := range r.instances {
		c.peers(i)
	}
	c.chooseInterface()
	c.readUnits(root)
	for _, list := range [][]address{r.vips, r.repeats} {
		for n := range list {
			list[n].unit = list[n].in.unit
		}
	}
	c.tracks(root)
}

// instance reads the settings of a vrrp_instance, and its addresses.
func (c *converter) instance(s *statement, interfaceName string) *instance {
	i := &instance{statement: s, interfaceName: interfaceName, priority: defaultPriority}
	for _, name := range s.All("interface") {
		i.interfaceName = c.interfaceName(name, 1)
	}
	for _, state := range s.All("state") {
		if word := state.Arg(1); word != "MASTER" && word != "BACKUP" {
			c.notes.add(Ignored, state.Line, "state", "keepalived reads %q as BACKUP", word)
		}
		i.master = i.master || state.Arg(1) == "MASTER"
	}
	for _, priority := range s.All("priority") {
		n, _ := c.number(priority, 1, 255, true)
		i.priority = cmp.Or(n, defaultPriority)
	}
	for _, id := range s.All("virtual_router_id") {
		if n, ok := c.number(id, 1, 255, true); ok {
			i.id = int(n)
		}
		if len(c.router.instances) > 0 { // the first one names the cluster
			c.drop(id)
		}
	}
	for _, list := range s.All("virtual_ipaddress", "virtual_ipaddress_excluded") {
		for _, entry := range list.Body {
			c.virtualAddress(entry, i)
		}
	}
	return i
}

// interfaceName returns the argument with index i, or a placeholder if no interface can have that name.
func (c *converter) interfaceName(s *statement, i int) string {
	name := s.Arg(i)
	odd := func(r rune) bool { return r <= ' ' || r > '~' || r == '/' || r == ':' }
	if name == "" || len(name) > 15 || name == "." || name == ".." || strings.ContainsFunc(name, odd) {
		c.notes.Omit(s.Line, s.Keyword(), "%q is not the name of an interface; replace %s in the agents' configurations", name, unknownInterface)
		return unknownInterface
	}
	return name
}

// peers reads the addresses of the hosts. Instances on other networks know the same hosts by other
// addresses, so the first instance that has peers decides.
func (c *converter) peers(i *instance) {
	r := &c.router
	source, peers, at := "", []string{}, i.Line
	if s := i.Last("unicast_src_ip", "mcast_src_ip"); s != nil {
		source, at = c.hostAddress(s, 1, s.Keyword()), s.Line
	}
	for _, list := range i.All("unicast_peer") {
		for _, entry := range list.Body {
			entry.Done = true
			peer := c.hostAddress(entry, 0, "unicast_peer")
			for at := 1; strings.HasSuffix(entry.Look(at), "_ttl"); at += 2 {
				c.dropWord(entry.Line, entry.Arg(at))
				entry.Arg(at + 1)
			}
			switch {
			case peer == "" || slices.Contains(peers, peer):
			case peer == source:
				c.notes.add(Ignored, entry.Line, "unicast_peer", "%s is this host", peer)
			case strings.Contains(peer, ":") != strings.Contains(cmp.Or(source, cmp.Or(peers...), peer), ":"):
				c.notes.add(Ignored, entry.Line, "unicast_peer", "keepalived ignores %s, because the instance has the other address family", peer)
			case len(peers) == limits.Expect:
				c.notes.add(Todo, entry.Line, "unicast_peer", "--config prints %d directors; give the other hosts the same configuration, with their own address", limits.Expect)
			default:
				peers = append(peers, peer)
			}
		}
	}
	if own := c.ownPeer(peers); source == "" && own != "" {
		source, peers = own, slices.DeleteFunc(peers, func(peer string) bool { return peer == own })
		c.notes.add(Differs, i.Last("unicast_peer").Line, "unicast_peer", "the machine that runs the import has the address %s, so the import takes that for the host of this file, and counts it once. If this is another host's file, add unicast_src_ip with that host's address, and import again", own)
		c.hosts.add(source, onThisMachine, peers)
	} else {
		c.hosts.add(source, "the file has it as unicast_src_ip or mcast_src_ip", peers)
	}
	switch {
	case len(r.peers) == 0 && len(peers) > 0, r.source == "" && len(r.peers) == 0:
		r.source, r.peers = source, peers
	case len(peers) > 0 && (len(peers) != len(r.peers) || source != "" && source == r.source && !sameSet(peers, r.peers)):
		c.notes.add(Lost, i.Line, "vrrp_instance", "%s runs on other hosts than the instances before it: its peers are %s. A cluster has one set of directors for all VIPs", i.Arg(1), joinWords(peers))
	case len(peers) > 0 && !sameSet(peers, r.peers):
		c.notes.add(Differs, i.Line, "unicast_peer", "the cluster uses one address of each host, those of an earlier instance, and not %s. If these are other hosts, they need a cluster of their own", joinWords(slices.DeleteFunc(append(peers, source), func(a string) bool { return a == "" })))
	case source != "" && source != r.source:
		c.notes.add(Differs, at, "", "the cluster uses one address of each host, those of an earlier instance, and not %s", source)
	}
}

func sameSet(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// hostAddress returns the word with index i, or "" if a node cannot have that address.
func (c *converter) hostAddress(s *statement, i int, keyword string) string {
	a, err := netip.ParseAddr(s.Arg(i))
	switch {
	case err != nil:
		c.notes.add(Ignored, s.Line, keyword, "%q is not an address", s.Arg(i))
	case ipvs.CheckUnicast(a) != nil || a.Is4In6() || a.Zone() != "":
		c.notes.add(Todo, s.Line, keyword, "a node cannot use %s; give the agents other addresses of the hosts", a)
	default:
		return a.String()
	}
	return ""
}

// chooseInterface sets the main interface, which has the most VIPs.
func (c *converter) chooseInterface() {
	r := &c.router
	count := map[string]int{}
	for _, v := range r.vips {
		count[v.interfaceName]++
		if count[v.interfaceName] > count[r.main] {
			r.main = v.interfaceName
		}
	}
	if r.main == "" && len(r.instances) > 0 {
		r.main = r.instances[0].interfaceName
	}
}

// network returns the name of the network that the table uses for an interface.
func (c *converter) network(interfaceName string) string {
	base := strings.Trim(strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}, strings.ToLower(interfaceName)), "-")
	base = base[:min(len(base), ipvs.MaxNetwork-3)]
	if base == "" {
		base = "net"
	}
	name := base
	for n := 2; c.networks[name] != "" && c.networks[name] != interfaceName; n++ {
		name = base + "-" + strconv.Itoa(n)
		if len(name) > ipvs.MaxNetwork {
			return ""
		}
	}
	c.networks[name] = interfaceName
	return name
}

// finishVIPs sets the VIPs of the table.
func (c *converter) finishVIPs() {
	r := &c.router
	vips := ipvs.VIPs{Listed: true}
	plain := true
	listed := map[netip.Addr]bool{}
	for _, v := range r.vips {
		if len(vips.List) == ipvs.MaxVIPs {
			c.notes.Omit(v.at, "virtual_ipaddress", "the table can list %d VIPs, and the file has %d; the others are left out", ipvs.MaxVIPs, len(r.vips))
			break
		}
		one := ipvs.VIP{Prefix: v.prefix, Label: v.label}
		if v.interfaceName != r.main {
			one.Network = c.network(v.interfaceName)
		}
		plain = plain && one.Network == "" && one.Label == "" && v.prefix.IsSingleIP()
		listed[v.prefix.Addr()] = true
		vips.List = append(vips.List, one)
	}
	if c.addRouting(vips.List) {
		plain = false
	}
	served := map[netip.Addr]bool{}
	for _, s := range c.doc.Services {
		a := s.Key.Addr
		if !a.IsValid() || served[a] || c.inGroup(a) {
			continue
		}
		served[a] = true
		if !listed[a] {
			plain = false
			if len(r.instances) > 0 {
				c.notes.add(Differs, c.places[s.Key], "virtual_server", "the address is in no virtual_ipaddress, so keepalived does not assign it, and the table does not list it as a VIP. If the active director should have the address, add it to vips, and to vip.allow in each director's configuration")
			}
		}
	}
	if len(r.instances) == 0 {
		c.notes.add(Todo, c.start, "vrrp_instance", "the file has none, so keepalived assigns no addresses, and the table has no VIPs. If the active director should have the addresses of the services, delete the line vips: [] from the table. In each director's configuration, then set vip.interface, and add the addresses to vip.allow")
	}
	if len(r.groups) > 0 {
		vips.List = c.groupVIPs(vips.List)
	} else if plain && len(served) == len(listed) && len(served) > 0 {
		return // the default, auto
	}
	c.doc.VIPs = &vips
}
