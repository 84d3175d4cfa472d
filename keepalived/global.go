package keepalived

import (
	"net/netip"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// global converts the settings for IPVS in global_defs.
func (c *converter) global(root *statement) {
	for _, g := range root.all("global_defs") {
		for _, s := range g.all("lvs_timeouts") {
			c.timeouts(s)
		}
		for _, s := range g.all("lvs_sync_daemon") {
			c.syncDaemon(s)
		}
	}
	for _, i := range root.all("vrrp_instance") {
		if s := i.last("lvs_sync_daemon_interface"); s != nil && c.router.sync == "" {
			c.router.sync = s.arg(1)
		}
	}
}

// timeouts reads "lvs_timeouts [tcp N] [tcpfin N] [udp N]".
func (c *converter) timeouts(s *statement) {
	t := &ipvs.Timeouts{}
	if c.doc.Timeouts != nil {
		t = c.doc.Timeouts
	}
	for i := 1; i <= s.count(); i += 2 {
		to := map[string]*ipvs.Seconds{"tcp": &t.TCP, "tcpfin": &t.TCPFin, "udp": &t.UDP}[s.arg(i)]
		n, err := strconv.ParseUint(s.arg(i+1), 10, 32)
		if to == nil || err != nil || ipvs.Seconds(n) > ipvs.MaxConnectionTimeout {
			c.notes.add(Ignored, s.line, s.keyword(), "%s %s is not valid", s.arg(i), s.arg(i+1))
			continue
		}
		*to = ipvs.Seconds(n)
	}
	if *t != (ipvs.Timeouts{}) {
		c.doc.Timeouts = t
	}
}

// syncDaemon reads "lvs_sync_daemon INTERFACE [[inst] INSTANCE] [id N] [maxlen N] [port N] [ttl N]
// [group ADDRESS]".
func (c *converter) syncDaemon(s *statement) {
	if c.router.sync != "" || s.arg(1) == "" {
		c.notes.add(Ignored, s.line, s.keyword(), "only the first lvs_sync_daemon with an interface counts")
		return
	}
	c.router.sync = s.arg(1)
	var sync ipvs.Sync
	for i := 2; i <= s.count(); i++ {
		word := s.arg(i)
		to := map[string]*int{"id": &sync.ID, "maxlen": &sync.MaxLen, "port": &sync.Port, "ttl": &sync.TTL}[word]
		switch {
		case to != nil:
			i++
			*to, _ = strconv.Atoi(s.arg(i)) // 0 is the default
		case word == "inst":
			i++
		case word == "group":
			i++
			if a, err := netip.ParseAddr(s.arg(i)); err == nil && a.Is4() {
				sync.Group = a
			} else if err == nil {
				sync.Group6 = a
			}
		case i == 3: // the id in old versions
			sync.ID, _ = strconv.Atoi(word)
		}
	}
	if err := sync.Validate(); err != nil {
		c.notes.add(Lost, s.line, s.keyword(), "the settings are not valid here, and the defaults are used: %v", err)
		return
	}
	if sync != (ipvs.Sync{}) {
		c.doc.Sync = &sync
	}
}
