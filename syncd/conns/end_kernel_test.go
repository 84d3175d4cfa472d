package conns_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// An entry without a destination is replaced by one that another server counts, and that soon expires.
func TestKernelRedirect(t *testing.T) {
	const established = 1
	at := netip.MustParseAddrPort
	virtual, gone, serving := at("10.9.0.100:53"), at("10.9.0.21:53"), at("10.9.0.22:53")
	late := entries{
		{Protocol: uint8(ipvs.TCP), State: established, Client: at("10.8.0.1:5000"), Virtual: virtual, Server: gone, Left: 900},
		{Protocol: uint8(ipvs.UDP), Flags: conns.Inactive, Client: at("10.8.0.1:5001"), Virtual: virtual, Server: gone, Left: 300},
	}
	var services []ipvs.Service
	for _, p := range []ipvs.Protocol{ipvs.TCP, ipvs.UDP} {
		services = append(services, ipvs.Service{
			Key: ipvs.ServiceAt(p, virtual), Scheduler: "rr", Destinations: []ipvs.Destination{{Addr: serving, Weight: 1, Forward: ipvs.DRoute}},
		})
	}
	daemon := enter(t, services...)
	teach(t, daemon, late)
	client, err := kernel.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	for i := range late {
		late[i].Server = serving
	}
	f := conns.Follower{Open: func(d ipvs.Daemon) (conns.Daemon, error) { return syncd.OpenInjector(d) }}
	if err := f.Redirect(t.Context(), daemon, late); err != nil {
		t.Fatal(err)
	}

	for _, s := range services {
		got, err := client.Destinations(t.Context(), s.Key)
		if err != nil || len(got) != 1 || got[0].InactiveConnections != 1 || got[0].ActiveConnections != 0 {
			t.Errorf("%s after the redirection: %+v, %v", s.Key, got, err)
		}
	}

	time.Sleep(2 * time.Second)
	table := conns.NewTable(conns.Proc, func() ipvs.Table { return ipvs.TableOf(services...) })
	if rest := read(t, table); len(rest) > 0 {
		t.Errorf("two seconds later: %+v", rest)
	}
}
