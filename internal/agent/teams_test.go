package agent_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

func TestATeamsDrainCoversItsLaterServices(t *testing.T) {
	t.Parallel()
	n := startRemote(t, memkernel.New())[0]
	admin, ctx := n.client, t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	login := func(name string, only ipvs.ScopeText) *apiclient.Client {
		credential, err := admin.CreateToken(ctx, api.NewToken{Name: name, Role: access.Operator, Only: only.Scope()})
		must(nil, err)
		client := apiclient.NewTokenClient(credential)
		t.Cleanup(func() { client.Close() })
		await(t, "the token", func(ctx context.Context) error { _, err := client.Whoami(ctx); return err })
		return client
	}
	d := ipvs.DefaultDestination
	d.Addr = netip.MustParseAddrPort("10.9.0.21:80")
	serve := func(by *apiclient.Client, host byte) ipvs.ServiceKey {
		key := ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, 0, host}), 80))
		must(by.Write(ctx, api.Write{Changes: []ipvs.Change{
			{Op: ipvs.AddService, Key: key, Service: &ipvs.Service{Key: key, NoVIP: true}}, {Op: ipvs.AddDestination, Key: key, Destination: &d},
		}}))
		return key
	}
	drained := func(want string) { // the hosts of the services of each drain
		t.Helper()
		drains, err := admin.Drains(ctx)
		var hosts [][]byte
		for i, one := range drains {
			hosts = append(hosts, nil)
			for _, k := range one.Services {
				hosts[i] = append(hosts[i], k.Addr.As4()[3])
			}
		}
		if err != nil || fmt.Sprint(hosts) != want {
			t.Fatalf("drained in %v, %v; want %s", hosts, err, want)
		}
	}
	quiet := func(result api.DrainResult, err error) {
		t.Helper()
		if err != nil || !result.Changed || len(result.Warnings) > 0 {
			t.Fatalf("%+v, %v", result, err)
		}
	}
	shop, narrow, other := login("shop", "10.9.0.64/28"), login("narrow", "10.9.0.66"), login("other", "10.9.0.96/28")
	server := ipvs.Drain{Address: d.Addr.Addr()}
	first := serve(shop, 65)
	must(shop.DrainServer(ctx, ipvs.Drain{Address: server.Address, Service: first}))
	must(shop.DrainServer(ctx, server))
	second := serve(shop, 66)
	serve(shop, 67)
	foreign := serve(other, 100)
	drained("[[65 66 67]]")
	for key, want := range map[ipvs.ServiceKey]int{first: 0, foreign: 1} {
		await(t, "the kernel", func(ctx context.Context) error {
			if c, err := admin.Connections(ctx, ipvs.Target{Address: server.Address, Service: key}); err != nil || c.Receiving != want {
				return fmt.Errorf("%s: %+v, %v", key, c, err)
			}
			return nil
		})
	}
	for _, target := range []ipvs.Target{server.Target(), {Address: server.Address, Only: "10.9.0.64/28"}, {Address: server.Address, Service: first}} {
		if _, err := other.UndrainServer(ctx, target); api.KindOf(err) != api.Forbidden {
			t.Errorf("another team undrains %s: %v", target, err)
		}
	}

	file, err := admin.Backup(ctx)
	must(nil, err)
	backup, err := fsm.ReadBackup(file)
	must(nil, err)
	if got := backup.State.Effective().Drains().List(); len(got) != 1 {
		t.Errorf("a backup has the drains %v, want the one for the scope", got)
	}

	// The drain can end in single services.
	if result, err := narrow.UndrainServer(ctx, server.Target()); err != nil || !strings.Contains(fmt.Sprint(result.Warnings), "get the server later") {
		t.Errorf("a narrower token: %+v, %v", result, err)
	}
	drained("[[65] [67]]")
	quiet(shop.UndrainServer(ctx, server.Target()))
	must(admin.Write(ctx, api.Write{Changes: []ipvs.Change{{Op: ipvs.DeleteService, Key: foreign}}}))
	must(shop.DrainServer(ctx, server))
	must(shop.UndrainServer(ctx, ipvs.Target{Address: server.Address, Service: first}))
	drained("[[66] [67]]")

	must(shop.DrainServer(ctx, server))
	must(admin.DrainServer(ctx, server))
	must(admin.UndrainServer(ctx, ipvs.Target{Address: server.Address, Only: "10.9.0.65/28"})) // any spelling
	drained("[[65 66 67]]")
	quiet(admin.UndrainServer(ctx, server.Target()))
	drained("[]")

	// Undraining each entry of the list per service leaves nothing, not even where the server is away.
	must(shop.DrainServer(ctx, server))
	must(shop.DrainServer(ctx, ipvs.Drain{Address: server.Address, Service: second, Reason: "its own"}))
	time.Sleep(time.Millisecond) // the unit of a revision's time
	must(shop.Write(ctx, api.Write{Changes: []ipvs.Change{{Op: ipvs.DeleteDestination, Key: first, Address: d.Addr}}}))
	parts, err := shop.DrainsPerService(ctx)
	if err != nil || len(parts) != 3 || len(parts[0].Services) != 0 || parts[1].Drain.Reason != "its own" || len(parts[2].Services) != 1 {
		t.Fatalf("per service: %+v, %v", parts, err)
	}
	for _, part := range parts {
		must(shop.UndrainServer(ctx, part.Drain.Target()))
	}
	drained("[]")
	must(shop.Write(ctx, api.Write{Changes: []ipvs.Change{{Op: ipvs.AddDestination, Key: first, Destination: &d}}}))

	// A listed drain can be posted again, by callers whose scope covers it.
	must(shop.DrainServer(ctx, server))
	listed, err := admin.Drains(ctx)
	must(nil, err)
	for _, by := range []*apiclient.Client{admin, shop} {
		must(admin.UndrainServer(ctx, server.Target()))
		must(by.DrainServer(ctx, listed[0].Drain))
		if now, err := admin.Drains(ctx); err != nil || len(now) != 1 || now[0].Drain.Target() != listed[0].Drain.Target() {
			t.Fatalf("posted again: %+v, %v", now, err)
		}
	}
	if _, err := narrow.DrainServer(ctx, listed[0].Drain); api.KindOf(err) != api.Forbidden {
		t.Errorf("a narrower token posts it: %v", err)
	}
	if _, err := admin.DrainServer(ctx, ipvs.Drain{Address: server.Address, Only: "shop"}); api.KindOf(err) != api.Malformed {
		t.Errorf("no scope: %v", err)
	}

	// The author's name gives no rights outside the token's scope.
	must(nil, admin.RevokeToken(ctx, "shop"))
	must(login("shop", "10.9.0.65").UndrainServer(ctx, server.Target()))
	drained("[[66] [67]]")
	must(narrow.DrainServer(ctx, ipvs.Drain{Address: server.Address, Only: "tcp://10.9.0.66:80"}))
	if now, err := admin.Drains(ctx); err != nil || now[0].Drain.Only != "tcp://10.9.0.66:80" {
		t.Errorf("a part of the token's scope: %+v, %v", now, err)
	}
}
