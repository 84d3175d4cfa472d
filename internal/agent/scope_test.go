package agent_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

func TestLimitedTokenStaysInItsScope(t *testing.T) {
	t.Parallel()
	admin, ctx := startRemote(t, memkernel.New())[0].client, t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	doc, err := configs.ParseTable([]byte(`services:
  - {service: "tcp://10.9.0.65:80", vip: false, destinations: ["10.9.0.21:80"]}
  - {service: "tcp://10.9.0.66:80", vip: false, destinations: ["10.9.0.21:80"]}
  - {service: "tcp://10.9.0.100:80", vip: false, name: web, destinations: [{address: "10.9.0.22:80", name: web1}]}
`), "table")
	must(nil, err)
	must(admin.Write(ctx, api.Write{Replace: &doc}))
	scope, _ := ipvs.ParseScope("10.9.0.64/28")
	credential, err := admin.CreateToken(ctx, api.NewToken{Name: "shop", Role: access.Operator, Only: scope})
	must(nil, err)
	shop := apiclient.NewTokenClient(credential)
	defer shop.Close()
	await(t, "the token", func(ctx context.Context) error { _, err := shop.Whoami(ctx); return err })

	own, server := doc.Services[0].Key, ipvs.Drain{Address: netip.MustParseAddr("10.9.0.21")}
	addServer := func(c *apiclient.Client, to ipvs.ServiceKey, address, name string) (api.WriteResult, error) {
		d := ipvs.DefaultDestination
		d.Addr, d.Name = netip.MustParseAddrPort(address), name
		return c.Write(ctx, api.Write{Changes: []ipvs.Change{{Op: ipvs.AddDestination, Key: to, Destination: &d}}})
	}
	drained := func(want string) {
		t.Helper()
		drains, err := admin.Drains(ctx)
		var services []ipvs.ServiceKey
		for _, d := range drains {
			services = append(services, d.Services...)
		}
		if err != nil || fmt.Sprint(services) != want {
			t.Fatalf("drained in %v, %v; want %s", services, err, want)
		}
	}
	const both = "[tcp://10.9.0.65:80 tcp://10.9.0.66:80]"

	must(shop.DrainServer(ctx, server))
	must(admin.UndrainServer(ctx, server.Target()))
	drained("[]")
	if result, err := shop.DrainServer(ctx, server); err != nil || !result.Changed || fmt.Sprint(result.Services) != both {
		t.Fatalf("drain: %+v, %v", result, err)
	}
	if result, err := addServer(admin, web, "10.9.0.21:80", ""); err != nil || len(result.Warnings) > 0 {
		t.Fatalf("the server in another service: %+v, %v", result, err)
	}
	drained(both)

	// The token ends its own drain, and not that of the administrator.
	must(admin.DrainServer(ctx, server))
	if result, err := shop.UndrainServer(ctx, server.Target()); err != nil || !strings.Contains(fmt.Sprint(result.Warnings), "another drain of 10.9.0.21 stays") {
		t.Fatalf("undrain: %+v, %v", result, err)
	}
	if _, err := shop.UndrainServer(ctx, server.Target()); api.KindOf(err) != api.Forbidden {
		t.Fatalf("the administrator's drain: %v", err)
	}
	drained("[tcp://10.9.0.65:80 tcp://10.9.0.66:80 tcp://10.9.0.100:80]")
	must(admin.Write(ctx, add(ipvs.ServiceMarked(ipvs.IPv4, 1), "rr")))
	if result, err := addServer(admin, ipvs.ServiceMarked(ipvs.IPv4, 1), "10.9.0.21:80", ""); err != nil || !strings.Contains(fmt.Sprint(result.Warnings), "10.9.0.21:80 is drained") {
		t.Errorf("a drained server is added: %+v, %v", result, err)
	}

	named := add(ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.67:80")), "rr")
	named.Changes[0].Service.Name = "web"
	if plan, err := shop.Plan(ctx, api.Proposal{Changes: named.Changes}); err != nil || !strings.Contains(fmt.Sprint(plan.Warnings), "name web: already in use") {
		t.Errorf("the plan for another team's name: %+v, %v", plan, err)
	}
	if result, err := shop.Write(ctx, named); err != nil || !strings.Contains(fmt.Sprint(result.Warnings), "name web: already in use") {
		t.Errorf("another team's name: %+v, %v", result, err)
	}
	for caller, want := range map[*apiclient.Client]ipvs.ServiceKey{admin: web, shop: named.Changes[0].Key} {
		await(t, "the meaning of the name", func(ctx context.Context) error {
			if report, err := caller.Services(ctx, api.ServicesQuery{Service: "web"}); err != nil || report.Services[0].Service != want {
				return fmt.Errorf("%+v, %v; want %s", report, err, want)
			}
			return nil
		})
	}
	if result, err := addServer(shop, own, "10.9.0.22:80", "web1"); err != nil || len(result.Warnings) > 0 {
		t.Errorf("the same server: %+v, %v", result, err)
	}
	if result, err := addServer(shop, own, "10.9.0.23:80", "web1"); err != nil || !strings.Contains(fmt.Sprint(result.Warnings), "name web1: already in use") {
		t.Errorf("the name of another team's server: %+v, %v", result, err)
	}
	must(addServer(shop, named.Changes[0].Key, "10.9.0.23:80", "")) // a name that it has already is no obstacle
	second := add(ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.67:443")), "rr")
	second.Changes[0].Service.Name = "web"
	must(shop.Write(ctx, second)) // nor is one that is ambiguous already
}
