package conns_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// TestKernelTemplates has the facts about templates, and tries both repairs on them.
func TestKernelTemplates(t *testing.T) {
	at := netip.MustParseAddrPort
	first, second := at("10.9.0.21:53"), at("10.9.0.22:53")
	service := ipvs.Service{
		Key: ipvs.ServiceAt(ipvs.UDP, at("10.9.0.100:53")), Scheduler: "rr", Persistence: ipvs.Persistence{Timeout: 1, Netmask: netip.MustParseAddr("255.255.255.0")},
		Destinations: []ipvs.Destination{{Addr: first, Forward: ipvs.DRoute, Weight: 1}, {Addr: second, Forward: ipvs.DRoute}},
	}
	d := enter(t, service)
	written := ipvs.TableOf(service)
	services := func() ipvs.Table { return written }
	table := conns.NewTable(conns.Proc, services)
	open := func(d ipvs.Daemon) (conns.Daemon, error) { return syncd.OpenInjector(d) }
	await := func(what string, done func(entries) bool) entries {
		t.Helper()
		for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
			if got := read(t, table); done(got) {
				return got
			} else if time.Since(began) > 20*time.Second {
				t.Fatalf("%s: %+v", what, got)
			}
		}
	}
	eth0, _ := netlink.LinkByName("eth0")
	if err := netlink.RouteAdd(&netlink.Route{LinkIndex: eth0.Attrs().Index, Dst: netlink.NewIPNet(service.Key.Addr.AsSlice())}); err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("udp", "10.9.0.100:53")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = conn.Write([]byte("x")) // the server has no route
	owners := await("a scheduled flow gives its template another minute", func(e entries) bool { return len(e) == 2 && e[0].Left > 30 })

	owners[0].Server = second
	owners[0].Timeout = 200
	teach(t, d, owners[:1])
	await("a record sets the timer to the timeout, and changes no server", func(e entries) bool { return e[0].Left > 100 && e[0].Server == first })

	f := &conns.Follower{
		Table: table, Empty: func() bool { return false }, Open: open,
		Services: func() (_, _ ipvs.Table) { return written, written },
		Fetch: func(ctx context.Context, _ string) (io.ReadCloser, error) {
			var records bytes.Buffer
			return io.NopCloser(&records), conns.Write(ctx, &records, owners)
		},
	}
	await("a comparison takes the newer template, and keeps the flow", func(e entries) bool {
		s := f.Round(t.Context(), conns.Target{Active: "d1", Daemon: d})
		return s.Outdated == 0 && len(e) == 2 && e[0].Server == second && e[1].Server == first && !e[1].Local
	})

	owners[0].Timeout = 1
	teach(t, d, owners[:1])
	await("the template ends", func(e entries) bool { return len(e) == 1 })
	owners[0].Server = first
	teach(t, d, owners[:1])
	await("a copy keeps no template", func(e entries) bool { return len(e) == 1 })

	owners[0].Timeout = 6
	teach(t, d, owners[:1])
	r := &conns.Renewer{
		Table: table, Services: services, Open: open, Backup: func(context.Context) (ipvs.Daemon, error) { return d, nil },
		Sites: func() func(*conns.Connection) conns.Site {
			return func(*conns.Connection) conns.Site { return conns.Here }
		},
	}
	if _, settled, err := r.Renew(t.Context()); settled || err != nil {
		t.Fatalf("settled: %t, %v", settled, err)
	}
	await("a Renewer keeps it", func(e entries) bool { return len(e) == 2 && e[0].Left > 30 })
}
