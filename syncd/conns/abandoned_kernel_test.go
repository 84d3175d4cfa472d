package conns_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// TestKernelAbandonedTemplate: no reader lists one, and the record of one leaves its successor alone.
func TestKernelAbandonedTemplate(t *testing.T) {
	at := netip.MustParseAddrPort
	first, second := at("10.9.0.21:53"), at("10.9.0.22:53")
	service := ipvs.Service{
		Key: ipvs.ServiceAt(ipvs.UDP, at("10.9.0.100:53")), Scheduler: "rr", Persistence: ipvs.Persistence{Timeout: 1800},
		Destinations: []ipvs.Destination{{Addr: first, Forward: ipvs.DRoute, Weight: 1}, {Addr: second, Forward: ipvs.DRoute}},
	}.Normalize()
	d := enter(t, service)
	written := ipvs.TableOf(service)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	eth0, _ := netlink.LinkByName("eth0")
	must(netlink.RouteAdd(&netlink.Route{LinkIndex: eth0.Attrs().Index, Dst: netlink.NewIPNet(service.Key.Addr.AsSlice())}))
	connect := func() {
		conn, err := net.Dial("udp", "10.9.0.100:53")
		must(err)
		t.Cleanup(func() { _ = conn.Close() })
		_, _ = conn.Write([]byte("x")) // the server has no route
	}
	k, err := kernel.Dial()
	must(err)
	defer k.Close()
	connect()
	must(errors.Join(
		k.DeleteDestination(t.Context(), service.Key, first),
		k.SetDestination(t.Context(), service.Key, ipvs.Destination{Addr: second, Forward: ipvs.DRoute, Weight: 1}),
	))
	connect()

	for _, source := range []conns.Source{conns.Proc, conns.BPF} {
		table := conns.NewTable(source, func() ipvs.Table { return written })
		defer table.Close()
		successor := func(when string) conns.Connection {
			t.Helper()
			list := slices.DeleteFunc(read(t, table), func(c conns.Connection) bool { return c.Flags&conns.Template == 0 })
			if len(list) != 1 || list[0].Server != second || list[0].Left < 1500 {
				t.Fatalf("source %d, %s: %+v", source, when, list)
			}
			return list[0]
		}

		// The list of another director may have such a template.
		right := successor("at first")
		abandoned := right
		abandoned.Server = netip.AddrPortFrom(first.Addr(), 65535)
		abandoned.Timeout, abandoned.Left = 60, 60
		teach(t, d, entries{abandoned})
		successor("after a handover")

		f := &conns.Follower{
			Table: table, Empty: func() bool { return false }, Open: func(d ipvs.Daemon) (conns.Daemon, error) { return syncd.OpenInjector(d) },
			Services: func() (_, _ ipvs.Table) { return written, written },
			Fetch: func(ctx context.Context, _ string) (io.ReadCloser, error) {
				var records bytes.Buffer
				return io.NopCloser(&records), conns.Write(ctx, &records, entries{abandoned, right})
			},
		}
		if s := f.Round(t.Context(), conns.Target{Active: "d1", Daemon: d}); s.Proven == 0 || s.Counts.Elsewhere > 0 || s.Failure != nil {
			t.Errorf("source %d: %+v", source, s)
		}
		successor("after a comparison")
	}
}
