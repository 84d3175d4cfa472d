package agent_test

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

func TestATeamEndsOnlyItsOwnDeletedServer(t *testing.T) {
	t.Parallel()
	n := startRemote(t, memkernel.New())[0]
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	own := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.65:80"))
	credential, err := n.client.CreateToken(t.Context(), api.NewToken{Name: "shop", Role: access.Operator, Only: ipvs.Scope{{Service: own}}})
	must(nil, err)
	shop := apiclient.NewTokenClient(credential)
	t.Cleanup(func() { shop.Close() })
	await(t, "the token", func(ctx context.Context) error { _, err := shop.Whoami(ctx); return err })

	d := ipvs.DefaultDestination
	d.Addr = netip.MustParseAddrPort("10.9.0.21:80")
	for _, servers := range [][]ipvs.Destination{{d}, nil} {
		must(n.client.Write(t.Context(), api.Write{AllowDeletes: new(2), Replace: &ipvs.Document{Services: []ipvs.Service{
			{Key: own, NoVIP: true, DeleteDelay: 3600, Destinations: servers},
			{Key: web, NoVIP: true, DeleteDelay: 3600, Destinations: servers},
		}}}))
	}
	drain := ipvs.Drain{Address: d.Addr.Addr(), Deadline: ipvs.DeadlineAfter(1)}
	must(shop.DrainServer(t.Context(), drain))
	await(t, "the end of the team's delay", func(ctx context.Context) error {
		held, err := n.kernel.Table(ctx)
		if err != nil {
			return err
		}
		if ours, theirs := held.Service(own).Destinations, held.Service(web).Destinations; len(ours) > 0 || len(theirs) != 1 || theirs[0].Weight != 0 {
			return fmt.Errorf("the team has %v, and the other service %v", ours, theirs)
		}
		return nil
	})
	if _, err := shop.DrainServer(t.Context(), drain); api.KindOf(err) != api.Forbidden {
		t.Errorf("a deadline for the deleted server of another service: %v", err)
	}
}
