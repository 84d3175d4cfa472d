package keepalived

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// router is what the VRRP part of the configuration says about this host and its peers.
type router struct {
	instances []*instance
	vips      []address
	main      string   // the interface of most VIPs
	sync      string   // the interface of lvs_sync_daemon
	source    string   // this host's address
	peers     []string // the other hosts' addresses
	tracked   []string // entries of "track", in YAML
}

type instance struct {
	*statement
	interfaceName string
	priority      int64
	master        bool
}

// address is a VIP with its interface.
type address struct {
	at            line
	prefix        netip.Prefix
	interfaceName string
}

// defaultInterface is the interface that keepalived uses if the file names none.
const defaultInterface = "eth0"

// instances converts vrrp_instance, vrrp_sync_group and all that they refer to.
func (c agents) instances(root *statement) {
	r := &c.router
	standard := defaultInterface
	for _, g := range root.all("global_defs") {
		if s := g.last("default_interface"); s != nil {
			standard = s.arg(1)
		}
	}
	for _, s := range root.all("vrrp_instance") {
		i := &instance{statement: s, interfaceName: standard, priority: 100}
		if name := s.last("interface"); name != nil && name.arg(1) != "" {
			i.interfaceName = name.arg(1)
		}
		if state := s.last("state"); state != nil {
			i.master = state.arg(1) == "MASTER"
		}
		if priority := s.last("priority"); priority != nil {
			if n, ok := c.number(priority, 1, 255, false); ok {
				i.priority = n
			}
		}
		r.instances = append(r.instances, i)
		for _, list := range s.all("virtual_ipaddress", "virtual_ipaddress_excluded") {
			for _, entry := range list.body {
				c.virtualAddress(entry, i.interfaceName)
			}
		}
		c.peers(s)
	}
	c.chooseInterface()
	c.roles(root)
	c.tracks(root)
}

// flagsWithValue are the words in virtual_ipaddress that take a value.
var flagsWithValue = []string{"dev", "brd", "broadcast", "scope", "label", "peer", "preferred_lft", "track_group"}

// virtualAddress reads an entry of virtual_ipaddress.
func (c agents) virtualAddress(entry *statement, interfaceName string) {
	entry.done = true
	text := ""
	for i := 0; i <= entry.count(); i++ {
		word := entry.arg(i)
		switch {
		case word == "dev":
			i++
			interfaceName = entry.arg(i)
		case word == "use_vmac":
			c.notes.add(Lost, entry.line, "use_vmac", "there are no virtual MAC addresses; gratuitous ARP tells the network about the move")
		case slices.Contains(flagsWithValue, word):
			i++
		case text == "":
			text = word
		}
	}
	prefix, err := ipvs.ParsePrefix(text)
	if err != nil {
		c.notes.add(Ignored, entry.line, "virtual_ipaddress", "keepalived ignores %q, because it is not an address", strings.Join(entry.fields(), " "))
		return
	}
	vip := ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: prefix}}}
	if err := vip.Validate(); err != nil {
		reason := strings.TrimPrefix(err.Error(), "vips[0].address: ")
		c.notes.add(Lost, entry.line, "virtual_ipaddress", "this cannot be a VIP: %s", strings.Replace(reason, "address "+prefix.Addr().String(), "it", 1))
		return
	}
	for _, known := range c.router.vips {
		if known.prefix.Addr() == prefix.Addr() {
			if known.interfaceName != interfaceName {
				c.notes.add(Lost, entry.line, "virtual_ipaddress", "%s is on %s already; a VIP has one interface", prefix.Addr(), known.interfaceName)
			}
			return
		}
	}
	c.router.vips = append(c.router.vips, address{entry.line, prefix, interfaceName})
}

// peers reads the addresses of the hosts.
func (c agents) peers(s *statement) {
	r := &c.router
	if source := s.last("unicast_src_ip", "mcast_src_ip"); source != nil && r.source == "" {
		if a, err := netip.ParseAddr(source.arg(1)); err == nil && ipvs.CheckUnicast(a) == nil {
			r.source = a.String()
		}
	}
	for _, list := range s.all("unicast_peer") {
		for _, entry := range list.body {
			entry.done = true
			a, err := netip.ParseAddr(entry.arg(0))
			if err != nil || ipvs.CheckUnicast(a) != nil {
				c.notes.add(Ignored, entry.line, "unicast_peer", "%q is not an address", entry.arg(0))
				continue
			}
			sameFamily := len(r.peers) == 0 || strings.Contains(r.peers[0], ":") == a.Is6()
			if text := a.String(); sameFamily && text != r.source && !slices.Contains(r.peers, text) {
				r.peers = append(r.peers, text)
			}
		}
	}
}

// chooseInterface sets the main interface, which has the most VIPs.
func (c agents) chooseInterface() {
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
func (c agents) finishVIPs() {
	r := &c.router
	vips := ipvs.VIPs{Listed: true}
	plain := true
	listed := map[netip.Addr]bool{}
	for _, v := range r.vips {
		if len(vips.List) == ipvs.MaxVIPs {
			c.notes.add(Lost, v.at, "virtual_ipaddress", "the table can list %d VIPs, and the file has %d; the others are left out", ipvs.MaxVIPs, len(r.vips))
			break
		}
		one := ipvs.VIP{Prefix: v.prefix}
		if v.interfaceName != r.main {
			one.Network = c.network(v.interfaceName)
		}
		plain = plain && one.Network == "" && v.prefix.IsSingleIP()
		listed[v.prefix.Addr()] = true
		vips.List = append(vips.List, one)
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
				c.notes.add(Differs, c.places[s.Key], "virtual_server", "the address is in no virtual_ipaddress, so keepalived does not assign it, and the table does not list it as a VIP. If the active director should have the address, add it to vips")
			}
		}
	}
	if len(r.instances) == 0 {
		c.notes.add(Todo, line{file: c.firstFile(), number: 1}, "vrrp_instance", "the file has none, so keepalived assigns no addresses, and the table has no VIPs. If the active director should have the addresses of the services, delete the line vips: []")
	}
	if plain && len(served) == len(listed) && len(served) > 0 {
		return // the default, auto
	}
	c.doc.VIPs = &vips
}

func (c agents) firstFile() string {
	for _, s := range c.doc.Services {
		return c.places[s.Key].file
	}
	return ""
}
