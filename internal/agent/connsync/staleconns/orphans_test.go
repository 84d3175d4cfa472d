package staleconns

import (
	"maps"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

func TestOrphans(t *testing.T) {
	at := netip.MustParseAddrPort
	service, remote, onOwner := at("10.9.0.100:443"), at("10.8.0.1:5000"), at("10.9.0.100:5000")
	own, former, third := at("10.9.0.11:80"), at("10.9.0.12:80"), at("10.9.0.21:80")
	tcp := func(from, to netip.AddrPort) tuple { return tuple{unix.IPPROTO_TCP, from, to} }
	toClient := []probe{{tcp(service, remote), asServer}}
	for name, c := range map[string]struct {
		client, server                        netip.AddrPort
		local, late, translated, plain, stuck bool
		unlisted                              bool
		socket                                tuple
		want                                  []probe
	}{
		"a copy for this host's server":    {client: remote, server: own, stuck: true, want: toClient},
		"the same without snat":            {client: remote, server: own, plain: true},
		"a new session to that server":     {client: remote, server: own, local: true, socket: tcp(own, remote)},
		"the former owner's server":        {client: remote, server: former, want: toClient},
		"a translation that may yet come":  {client: remote, server: third},
		"a lost translation":               {client: remote, server: third, late: true, want: toClient},
		"a whole connection":               {client: remote, server: third, late: true, translated: true},
		"a translation alone":              {client: remote, server: third, late: true, translated: true, unlisted: true, want: toClient},
		"the former owner's client":        {client: onOwner, server: third, want: []probe{{tcp(onOwner, service), asClient}}},
		"this host's client":               {client: onOwner, server: third, local: true, socket: tcp(onOwner, service)},
		"this host's client and server":    {client: onOwner, server: own, local: true, socket: tcp(own, onOwner)},
		"its server, and the former's one": {client: onOwner, server: own, stuck: true, socket: tcp(own, onOwner), want: []probe{{tcp(onOwner, own), asClient}}},
	} {
		o := newOrphans(ipvs.TableOf(ipvs.Service{
			Key: ipvs.ServiceAt(ipvs.TCP, service), SNAT: ipvs.SNAT{Auto: !c.plain}, Destinations: []ipvs.Destination{{Addr: c.server, Forward: ipvs.Masq}},
		}))
		o.own[own.Addr()], o.own[service.Addr()], o.vips[service.Addr()] = true, true, true
		if c.translated {
			o.noteTranslation(tcp(c.client, service))
		}
		o.suspect([]cluster.Member{{Address: "10.9.0.12:7400"}}, c.late)
		const established = 1
		var err error
		if !c.unlisted {
			err = o.note(&conns.Connection{Protocol: unix.IPPROTO_TCP, State: established, Client: c.client, Virtual: service, Server: c.server, Local: c.local})
		}
		if o.hasUnlisted() != c.unlisted {
			t.Errorf("%s: a translation lacks its entry: %t", name, o.hasUnlisted())
		}
		if c.translated {
			o.confirmTranslation(tcp(c.client, service))
		}
		o.noteSockets([]socket{{tuple: c.socket}})
		if got := slices.Collect(maps.Values(o.probes)); err != nil || !slices.Equal(got, c.want) || (len(o.stuck) > 0) != c.stuck {
			t.Errorf("%s: probes %v, want %v; %d stuck; %v", name, got, c.want, len(o.stuck), err)
		}
	}
}
