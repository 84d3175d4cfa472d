package agent_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// Table adds traffic to the counters of the fake kernel.
func (k busyKernel) Table(ctx context.Context, opts ...kernel.TableOption) (ipvs.Table, error) {
	table, err := k.Kernel.Table(ctx, opts...)
	if traffic := kernel.OptionsOf(opts...).Traffic; traffic != nil {
		for key, one := range *traffic {
			for i := range one.Destinations {
				one.Destinations[i].ActiveConnections = k.open.Load()
			}
			one.Rates.InBytes = uint64(k.open.Load())
			(*traffic)[key] = one
		}
	}
	return table, err
}

// TestServices asks every node, one of which is a witness, for the services as the active director sees them.
func TestServices(t *testing.T) {
	t.Parallel()
	nodes := start(t, memkernel.New(), nil, memkernel.New())
	other := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:443"))
	doc := &ipvs.Document{}
	for _, key := range []ipvs.ServiceKey{web, other} {
		s := ipvs.Service{Key: key, Name: "shop", Scheduler: "rr", NoVIP: true}
		for _, address := range []string{"10.9.0.21:80", "10.9.0.22:80"} {
			s.Destinations = append(s.Destinations, ipvs.Destination{Addr: netip.MustParseAddrPort(address), Forward: ipvs.Masq, Weight: 5})
		}
		doc.Services = append(doc.Services, s)
	}
	doc.Services[0].Name = "web"
	doc.Services[1].Destinations = nil
	written, err := nodes[0].client.Write(t.Context(), api.Write{Replace: doc})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := nodes[0].client.DrainServer(t.Context(), ipvs.Drain{Address: netip.MustParseAddr("10.9.0.21"), Reason: "new disk"}); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		n.open.Store(7)
	}
	for _, n := range nodes {
		await(t, "the services through "+n.name, func(ctx context.Context) error {
			r, err := n.client.Services(ctx, api.ServicesQuery{Sort: api.OrderTrouble})
			if err != nil {
				return err
			}
			if len(r.Services) != 2 || r.Services[1].Open != 14 || r.Services[1].IncomingBytesPerSecond != 7 || r.Services[1].Up != 1 || r.Services[0].Fault == "" || r.Revision != written.Revision || r.Node == "d2" {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
		var r api.ServicesReport
		await(t, "one service through "+n.name, func(ctx context.Context) (err error) {
			r, err = n.client.Services(ctx, api.ServicesQuery{Service: "web"})
			return err
		})
		if len(r.Services) != 1 || len(r.Services[0].Destinations) != 2 {
			t.Fatalf("one service through %s: %+v", n.name, r)
		}
		one := r.Services[0]
		if d := one.Destinations[0]; one.Open != 14 || d.State != api.ServerDrained || d.Reason != "new disk" || d.Since.IsZero() || d.Weight != 5 || d.Serving != 0 || d.Active != 7 || d.Inactive != 100 {
			t.Errorf("%+v", one)
		}
		if d := one.Destinations[1]; d.State != api.ServerUnchecked || d.Serving != 5 {
			t.Errorf("%+v", d)
		}
	}
	if _, err := nodes[0].client.Services(t.Context(), api.ServicesQuery{Service: "x"}); api.KindOf(err) != api.NotFound {
		t.Errorf("an unknown name: %v", err)
	}
	if _, err := nodes[0].client.Write(t.Context(), api.Write{Changes: []ipvs.Change{{Op: ipvs.SetService, Key: web, Service: &ipvs.Service{Key: web, Name: "shop", Scheduler: "rr", NoVIP: true}}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := nodes[0].client.Services(t.Context(), api.ServicesQuery{Service: "shop"}); api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), other.String()) {
		t.Errorf("a name of two services: %v", err)
	}
}

// TestAListIsShownAsWritten checks that the traffic and the connections of a port list come from its mark.
func TestAListIsShownAsWritten(t *testing.T) {
	t.Parallel()
	n := start(t, memkernel.New())[0]
	list, _ := ipvs.ParseServiceKey("tcp+udp://10.9.0.100:53,853")
	server := ipvs.Destination{Addr: netip.MustParseAddrPort("10.9.0.21:0"), Forward: ipvs.DRoute, Weight: 1}
	n.open.Store(7)
	doc := &ipvs.Document{Services: []ipvs.Service{{Key: list, NoVIP: true, Destinations: []ipvs.Destination{server}}}}
	if written, err := n.client.Write(t.Context(), api.Write{Replace: doc}); err != nil || len(written.Pending) > 0 {
		t.Fatalf("%+v: %v", written, err)
	}
	await(t, "the traffic of the list", func(ctx context.Context) error {
		all, errAll := n.client.Services(ctx, api.ServicesQuery{})
		one, errOne := n.client.Services(ctx, api.ServicesQuery{Service: list.String()})
		c, errConnections := n.client.Connections(ctx, ipvs.Target{Address: server.Addr.Addr(), Service: list})
		if err := errors.Join(errAll, errOne, errConnections); err != nil {
			return err
		}
		if s := all.Services[0]; s.Service != list || s.IncomingBytesPerSecond != 7 || one.Services[0].Destinations[0].Active != 7 || c.Open != 107 {
			return fmt.Errorf("%+v, %+v, %+v", all, one, c)
		}
		return nil
	})
}
