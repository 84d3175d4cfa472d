package keepalived

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// global converts the settings for IPVS in global_defs. It needs the instances.
func (c *converter) global(root *statement) {
	for _, g := range root.All("global_defs") {
		// All would keep the keyword from leftovers.
		c.marksGroups = c.marksGroups || slices.ContainsFunc(g.Body, func(s *statement) bool { return s.Keyword() == "nftables_ipvs" })
		for _, s := range g.All("lvs_timeouts") {
			c.timeouts(s)
		}
		for _, s := range g.All("lvs_sync_daemon") {
			c.syncDaemon(s, nil)
		}
	}
	for _, i := range c.router.instances {
		for _, s := range i.All("lvs_sync_daemon_interface") {
			c.syncDaemon(s, i)
		}
	}
}

// timeouts reads "lvs_timeouts [tcp N] [tcpfin N] [udp N]".
func (c *converter) timeouts(s *statement) {
	t := &ipvs.Timeouts{}
	if c.doc.Timeouts != nil {
		t = c.doc.Timeouts
	}
	for i := 1; i <= s.Count(); i++ {
		word := s.Arg(i)
		to := map[string]*ipvs.Seconds{"tcp": &t.TCP, "tcpfin": &t.TCPFin, "udp": &t.UDP}[word]
		if to == nil {
			c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores %q, because it is not tcp, tcpfin or udp", word)
			continue
		}
		i++
		if n, ok := c.numberAt(s, i, 0, int64(ipvs.MaxConnectionTimeout), true); ok {
			*to = ipvs.Seconds(n)
		}
	}
	if *t != (ipvs.Timeouts{}) {
		c.doc.Timeouts = t
	}
}

// syncDaemon reads "lvs_sync_daemon INTERFACE [[inst] INSTANCE] [id N] [maxlen N] [port N] [ttl N]
// [group ADDRESS]", or the lvs_sync_daemon_interface of the instance in.
func (c *converter) syncDaemon(s *statement, in *instance) {
	if c.router.sync != "" || s.Arg(1) == "" {
		c.notes.add(Ignored, s.Line, s.Keyword(), "only the first lvs_sync_daemon with an interface counts")
		s.MarkAll()
		return
	}
	sync, name := ipvs.Sync{ID: -1}, ""
	if in == nil {
		name = c.syncOptions(s, &sync)
	}
	if name != "" && len(c.router.instances) > 0 { // without instances, keepalived does not look for it
		at := slices.IndexFunc(c.router.instances, func(i *instance) bool { return i.Arg(1) == name })
		if at < 0 {
			c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores this line, because there is no vrrp_instance %s", name)
			return
		}
		if in = c.router.instances[at]; sync.ID < 0 {
			sync.ID = in.id
		}
	}
	if sync.ID <= 0 { // a backup with the id 0 would accept the records of every cluster
		sync.ID = 1
		if len(c.router.instances) > 0 {
			sync.ID = max(cmp.Or(in, c.router.instances[0]).id, 1)
		}
		restart := fmt.Sprintf("ipvsadm --stop-daemon master; ipvsadm --start-daemon master --mcast-interface %s --syncid %d%s", shellQuote(s.Arg(1)), sync.ID, daemonFlags(sync))
		c.router.restartSync = func() {
			c.notes.add(Todo, s.Line, s.Keyword(), "keepalived sends its connections with the sync id 0, which a cluster cannot have, so the table has the id %d. Before a takeover, run on the active keepalived host: %s", sync.ID, verbatim(restart))
		}
	}
	c.router.sync = c.interfaceName(s, 1)
	if sync.MaxLen != 0 && (ipvs.Sync{MaxLen: sync.MaxLen}).Validate() != nil {
		c.notes.add(Differs, s.Line, s.Keyword(), "maxlen %d is out of range here, so the default is used", sync.MaxLen)
		sync.MaxLen = 0
	}
	if err := sync.Validate(); err != nil {
		c.notes.add(Lost, s.Line, s.Keyword(), "the settings are not valid here, so the directors do not receive keepalived's connections: %v", err)
		sync = ipvs.Sync{ID: sync.ID}
	}
	c.doc.Sync = &sync
}

// syncOptions reads the words after the interface of lvs_sync_daemon, and returns the name of the instance.
func (c *converter) syncOptions(s *statement, sync *ipvs.Sync) (name string) {
	number := func(to *int, i int, low, high int64) {
		if n, ok := c.numberAt(s, i, low, high, true); ok {
			*to = int(n)
		}
	}
	for i := 2; i <= s.Count(); i += 2 {
		switch word := s.Arg(i); word {
		case "inst":
			if name == "" {
				name = s.Arg(i + 1)
			}
		case "id":
			number(&sync.ID, i+1, 0, 255)
		case "maxlen":
			number(&sync.MaxLen, i+1, 1, 65507)
		case "port":
			number(&sync.Port, i+1, 1, 65535)
		case "ttl":
			number(&sync.TTL, i+1, 1, 255)
		case "group":
			switch a, _ := netip.ParseAddr(s.Arg(i + 1)); {
			case !a.IsMulticast():
				c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores the group %q, because it is not a multicast address", s.Arg(i+1))
			case a.Is4():
				sync.Group, sync.Group6 = a, netip.Addr{}
			default:
				sync.Group, sync.Group6 = netip.Addr{}, a
			}
		default:
			switch i { // the old form: INSTANCE [ID]
			case 2:
				name = word
			case 3:
				number(&sync.ID, i, 0, 255)
			default:
				c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived does not know %q, and ignores it", word)
			}
			i-- // it has no value
		}
	}
	return name
}

// daemonFlags returns the flags of ipvsadm --start-daemon that decide who receives the records.
func daemonFlags(sync ipvs.Sync) (flags string) {
	if group := cmp.Or(sync.Group, sync.Group6); group.IsValid() {
		flags += " --mcast-group " + group.String()
	}
	if sync.Port != 0 {
		flags += " --mcast-port " + strconv.Itoa(sync.Port)
	}
	if sync.TTL != 0 {
		flags += " --mcast-ttl " + strconv.Itoa(sync.TTL)
	}
	return flags
}
