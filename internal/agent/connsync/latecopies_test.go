package connsync

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// kernelServers lists the servers of a table as a kernel would.
type kernelServers struct{ ipvs.Table }

func (k kernelServers) Destinations(_ context.Context, key ipvs.ServiceKey) (list []ipvs.DestinationEntry, err error) {
	s := k.Service(key)
	if s == nil {
		return nil, kernel.ErrNoService
	}
	for _, d := range s.Destinations {
		list = append(list, ipvs.DestinationEntry{Destination: d})
	}
	return list, nil
}

func TestLateCopies(t *testing.T) {
	at := netip.MustParseAddrPort
	virtual, client := at("10.9.0.100:53"), at("10.8.0.1:5000")
	gone, drained, serving := at("10.9.0.21:53"), at("10.9.0.22:53"), at("10.9.0.23:53")
	tableOf := func(servers ...netip.AddrPort) ipvs.Table {
		byAddress := ipvs.Service{Key: ipvs.ServiceAt(ipvs.UDP, virtual)}
		byMark := ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, 7)}
		for _, a := range servers {
			d := ipvs.Destination{Addr: a, Weight: 1}
			if a == drained {
				d.Weight = 0
			}
			byAddress.Destinations = append(byAddress.Destinations, d)
			d.Addr = netip.AddrPortFrom(a.Addr(), 0)
			byMark.Destinations = append(byMark.Destinations, d)
		}
		return ipvs.TableOf(byAddress, byMark)
	}
	before, after := tableOf(gone, drained, serving), tableOf(drained, serving)

	for name, c := range map[string]struct {
		entry  conns.Connection
		kernel ipvs.Table
		want   netip.AddrPort // zero = it is left alone
	}{
		"a late copy":                   {conns.Connection{Server: gone}, after, serving},
		"the same by the BPF reader":    {conns.Connection{Server: gone, Exact: true, Unbound: true}, after, serving},
		"of a firewall mark":            {conns.Connection{Server: gone, Mark: 7, Exact: true, Unbound: true}, after, serving},
		"no server has a weight":        {entry: conns.Connection{Server: gone}, kernel: tableOf(drained)},
		"a mark that /proc suggests":    {entry: conns.Connection{Server: gone, Mark: 7}, kernel: after},
		"this kernel's own entry":       {entry: conns.Connection{Server: gone, Local: true}, kernel: after},
		"the server is back":            {entry: conns.Connection{Server: gone}, kernel: before},
		"the service is gone":           {entry: conns.Connection{Server: gone}},
		"a remaining server":            {entry: conns.Connection{Server: drained}, kernel: after},
		"another balancer's server":     {entry: conns.Connection{Server: at("10.9.0.24:53")}, kernel: after},
		"another port of the same host": {entry: conns.Connection{Server: at("10.9.0.21:54")}, kernel: after},
		"another program's mark":        {entry: conns.Connection{Server: gone, Mark: 8, Exact: true, Unbound: true}, kernel: after},
		"an entry with a destination":   {entry: conns.Connection{Server: gone, Exact: true}, kernel: after},
		"an entry in doubt":             {entry: conns.Connection{Server: gone, Guessed: true}, kernel: after},
		"a template":                    {entry: conns.Connection{Server: gone, Flags: conns.Template}, kernel: after},
	} {
		c.entry.Protocol, c.entry.Client, c.entry.Virtual = uint8(ipvs.UDP), client, virtual
		search := lateSearch{kernel: kernelServers{c.kernel}, table: after, removed: removals{}}
		search.removed.note(before, after)
		found, unread := search.find(t.Context(), func(_ context.Context, each func(*conns.Connection) error) error { return each(&c.entry) })
		list, err := search.reassign(t.Context(), found)
		err = errors.Join(unread, err)

		var got netip.AddrPort
		if len(list) == 1 && list[0].Client == client && list[0].Mark == c.entry.Mark {
			got = list[0].Server
		}
		if err != nil || got != c.want || len(list) > 0 != c.want.IsValid() {
			t.Errorf("%s: got %+v, %v; want the server %s", name, list, err, c.want)
		}

		search.kernel = kernelServers{before}
		if list, err := search.reassign(t.Context(), found); len(list) > 0 || err != nil {
			t.Errorf("%s, and the server returns during the search: got %+v, %v", name, list, err)
		}
		if _, err := search.find(t.Context(), func(context.Context, func(*conns.Connection) error) error { return errors.ErrUnsupported }); err != nil && len(found) > 0 {
			t.Errorf("%s: the table is read although no server is out", name)
		}
	}
}
