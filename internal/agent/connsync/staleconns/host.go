package staleconns

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// linux is the host of this process. It needs CAP_NET_ADMIN.
type linux struct{}

// A tuple is one direction of a connection.
type tuple struct {
	protocol uint8
	from, to netip.AddrPort
}

func (t tuple) reversed() tuple { return tuple{t.protocol, t.to, t.from} }

func (linux) clean(vips addresses) bool {
	if conntrack.InUse() {
		return false
	}
	list, err := findSockets(vips)
	return err == nil && len(list) == 0
}

func (linux) sweep(vips addresses, t ipvs.Table, away func() bool) (sockets, flows int, err error) {
	configured, err := host.Addresses()
	if err != nil {
		return 0, 0, fmt.Errorf("read this host's addresses: %w", err)
	}
	f := flowFilter{vips: maps.Clone(vips), own: addresses{}, ended: map[tuple]bool{}, served: map[tuple]bool{}, away: away}
	for _, a := range configured {
		f.own[a.Prefix.Addr()] = true
		delete(f.vips, a.Prefix.Addr()) // another program keeps it here
	}
	f.setTable(t)
	list, unread := findSockets(f.vips)
	for _, s := range list {
		f.ended[s.tuple.reversed()] = true
	}
	sockets, unended := endSockets(list, away)
	flows, err = conntrack.Delete(f)
	if len(f.served) > 0 {
		list, unlisted := tcpSockets(func(t tuple) bool { return f.served[t] })
		ended, failed := endSockets(list, func() bool { return true }) // their entries are gone
		sockets, err = sockets+ended, cmp.Or(err, unlisted, failed)
	}
	return sockets, flows, cmp.Or(unended, unread, err)
}
