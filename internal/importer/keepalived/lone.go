package keepalived

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A loneService has one real server, besides a sorry server.
type loneService struct {
	*ipvs.Service
	virtual *virtual
	server  *server

	why  string // the server is the host itself, or seems to be
	sure bool
}

func (s loneService) destination() ipvs.Destination { return s.Destinations[0] }
func (s loneService) host() netip.Addr              { return s.destination().Addr.Addr() }

// loneServices returns the services of the table that have one real server.
func (c *converter) loneServices() (list []loneService) {
	blocks := map[ipvs.ServiceKey]*virtual{}
	for _, n := range slices.Backward(c.hooks.virtuals) { // the first definition counts
		for _, k := range n.services {
			blocks[k] = n.virtual
		}
	}
	for i := range c.doc.Services {
		s := &c.doc.Services[i]
		count := 0
		for _, d := range s.Destinations {
			count += points(1, !d.Backup)
		}
		if v := blocks[s.Key]; count == 1 && v != nil && len(v.servers) == 1 && v.servers[0].addr.Addr() == s.Destinations[0].Addr.Addr() {
			list = append(list, loneService{Service: s, virtual: v, server: v.servers[0]})
		}
	}
	return list
}

// selfServices returns the services whose only real server is the host of the file, or seems to be.
func (c *converter) selfServices() (list []loneService) {
	lone := c.loneServices()
	sole := len(lone) == len(c.doc.Services) && !slices.ContainsFunc(lone, func(s loneService) bool { return s.host() != lone[0].host() })
	found := map[netip.Addr]loneService{} // a sign in one service counts for all with that server
	for _, s := range lone {
		if _, known := found[s.host()]; !known {
			if s.why, s.sure = c.whySelf(s, sole); s.why != "" {
				found[s.host()] = s
			}
		}
	}
	for _, s := range lone {
		if first, is := found[s.host()]; is {
			s.why, s.sure = first.why, first.sure
			list = append(list, s)
		}
	}
	return list
}

// whySelf says why the server of s is the host of the file, or returns "". sole means that the file has no other real server.
func (c *converter) whySelf(s loneService, sole bool) (why string, sure bool) {
	h, a := &c.hosts, s.host()
	here := slices.Contains(h.here, a)
	near := func(other netip.Addr) bool { return sameSubnet(other, a) }
	switch {
	case a.IsLoopback():
		return "it is a loopback address", true
	case h.sources[a] != "":
		return h.sources[a], true
	case a == s.Key.Addr || c.isVIP(a): // every host's file can have that
		return "", false
	case here && h.maybeOnOwnHost():
		return onThisMachine, true
	case h.peers[a] && (len(c.router.peers) == 1 || len(h.sources) > 0), h.onOwnHost():
		return "", false
	}
	for source := range h.sources {
		if near(source) { // the host has another address there
			return "", false
		}
	}
	down := c.downEffects(s)
	switch {
	case down.stopsKeepalived != "":
		return "its failure stops keepalived", false
	case strings.HasPrefix(s.server.Written, "@"):
		return "its line is for only some hosts", false
	case h.peers[a] && !here:
		return "it is in unicast_peer, which may list all hosts", false
	case here && !h.peers[a] && len(h.sources) == 0:
		return onThisMachine, false
	case !sole || !near(s.Key.Addr) || s.destination().Forward == ipvs.Masq || s.virtual.sorry != nil || len(h.sources) > 0 || slices.ContainsFunc(h.here, near):
		return "", false
	case down.unread && !holds(s.server.statement, "notify_up"):
		return "it is the file's only server, and has a notify_down that no notify_up undoes", false
	case slices.ContainsFunc(c.router.instances, func(i *instance) bool { return holds(i.statement, "nopreempt") }):
		return "it is the file's only server, in the VIP's subnet, and the file has nopreempt, as for a pair of databases", false
	}
	return "", false
}

const onThisMachine = "the machine that runs the import has this address"

// downEffects returns what the commands do that check the server of s, or run when it fails.
func (c *converter) downEffects(s loneService) (all effects) {
	for _, inner := range slices.Concat(s.server.Body, s.virtual.Body) {
		if inner.Keyword() == "notify_down" || inner.Keyword() == "quorum_down" {
			args, _ := inner.Command()
			all.add(c.effectsOf(inner.Line, args))
		}
	}
	for _, p := range s.server.probes {
		check := c.effectsOf(p.at, p.command)
		check.unread = false // that is a sign only for notify_down
		all.add(check)
	}
	return all
}

// noteSelfServices adds the first note, which replaces the services whose only server is the host itself with their VIPs and
// tracked checks. The table keeps them, because the other hosts' files are unknown. It returns those services.
func (c *converter) noteSelfServices() []loneService {
	var list, withoutVIP []loneService
	for _, s := range c.selfServices() {
		last := s.Destinations[len(s.Destinations)-1]
		standsIn, _ := c.hosts.isDirector(last.Addr.Addr())
		switch {
		case last.Backup && standsIn && last.Addr.Addr() != s.host() && c.downEffects(s).stopsKeepalived == "":
			c.notes.add(Differs, s.virtual.sorry.Line, "sorry_server", "the real server is this host, and the sorry server is another director. All directors share one table, so clients go to %s whenever it is healthy, whichever director is active. If the other host's file has them the other way round, choose the table of the host that should serve", s.host())
		case c.followsOwner(s.Key):
			list = append(list, s)
		case s.sure && !s.host().IsLoopback():
			withoutVIP = append(withoutVIP, s)
		}
	}
	if len(list) > 0 {
		track, advice := c.trackInstead(list)
		table, edit := c.tableWithout(list)
		text := slices.Concat([]string{selfProblem(list), "let the VIP follow the program, without IPVS.", edit}, advice)
		var rules []verbatim
		for _, s := range list {
			rules = append(rules, s.redirection())
		}
		c.notes.addFirst(placesOf(list), "real_server", strings.Join(text, " "), table, track, rules...)
	}
	if len(withoutVIP) > 0 {
		const remedy = " give it the servers of all hosts as destinations, and add its address to vips and to vip.allow. " +
			"That address is no VIP of this file, but only on a VIP can one director send clients to the server on another"
		c.notes.addFirst(placesOf(withoutVIP), "real_server", selfProblem(withoutVIP)+remedy, "", "")
	}
	return list
}

func placesOf(list []loneService) (places []line) {
	for _, s := range list {
		places = append(places, s.server.Line)
	}
	return places
}

// followsOwner reports whether the directors assign the address of a service. A mark may stand for any VIP.
func (c *converter) followsOwner(k ipvs.ServiceKey) bool {
	return c.isVIP(k.Addr) || c.inGroup(k.Addr) || k.FWMark != 0 && len(c.router.vips) > 0
}

// selfProblem says why the services cannot stay, and begins the sentence with the remedy.
func selfProblem(list []loneService) string {
	var hosts []loneService
	services := map[netip.Addr][]string{}
	for _, s := range list {
		if services[s.host()] == nil {
			hosts = append(hosts, s)
		}
		services[s.host()] = append(services[s.host()], s.Key.String())
	}
	var facts []string
	remedy := "Instead,"
	for _, s := range hosts {
		verb := "is"
		if !s.sure {
			verb, remedy = "seems to be", "If the server is another machine, change nothing. If it is the host itself,"
		}
		facts = append(facts, fmt.Sprintf("%s, the only real server of %s, %s the host itself (%s)", s.host(), some(services[s.host()]), verb, s.why))
	}
	effect := "Such a service cannot be shared: with this table, every director sends clients to this one host, even when it is dead."
	if !slices.ContainsFunc(hosts, func(s loneService) bool { return !s.host().IsLoopback() }) {
		effect = "Such a service cannot be shared: that address is another server on each director, but all use the checks of the active one."
	}
	return some(facts) + ". " + effect + " " + remedy
}

// tableWithout returns the lines that the table needs once the services are deleted, and the sentence about them.
func (c *converter) tableWithout(list []loneService) (yaml, edit string) {
	var keys []string
	for _, s := range list {
		keys = append(keys, s.Key.String())
	}
	listed := ""
	if c.doc.VIPs == nil { // the VIPs are the addresses of the services, and would go with them
		var all []string
		for _, v := range c.router.tableVIPs() {
			all = append(all, v.prefix.Addr().String())
		}
		listed = "vips: " + yamlList(all)
	}
	deleted := joinWords(keys)
	if len(keys) > 10 {
		deleted = fmt.Sprintf("the %d services that have no other real server", len(keys))
	}
	const noServices = "sync: {enabled: false}\nservices: []"
	switch othersStay := len(list) < len(c.doc.Services); {
	case othersStay && listed == "":
		return "", "In the table, delete " + deleted + "."
	case othersStay:
		return listed, "In the table, delete " + deleted + ", and add the line below."
	case listed != "":
		return listed + "\n" + noServices, "Replace the whole table with the lines below."
	}
	return noServices, "In the table, replace services, checks and any sync with the lines below; its VIPs stay."
}
