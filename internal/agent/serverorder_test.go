package agent_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

func TestEmptyKernelGetsTheOwnersOrder(t *testing.T) {
	t.Parallel()
	nodes := startConfigured(t, func(c *configs.Config) { c.Reconcile.Interval = time.Second }, memkernel.New(), memkernel.New(), nil)
	write := func(w api.Write) {
		w.Wait = api.WaitAll
		if _, err := nodes[0].client.Write(t.Context(), w); err != nil {
			t.Fatal(err)
		}
	}
	write(add(web, "sh"))
	for _, server := range []string{"10.8.0.21:80", "10.8.0.23:80", "10.8.0.22:80"} {
		d := ipvs.Destination{Addr: netip.MustParseAddrPort(server), Forward: ipvs.DRoute, Weight: 1}
		write(api.Write{ID: api.NewID(), Changes: []ipvs.Change{{Op: ipvs.AddDestination, Key: web, Destination: &d}}})
	}
	owner, standby := nodes[0], nodes[1]
	if owner.fullStatus(t).Leader == standby.name {
		owner, standby = standby, owner
	}
	want, err := owner.kernel.Destinations(t.Context(), web)
	if err != nil {
		t.Fatal(err)
	}
	if err := standby.kernel.ByHand().Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	await(t, "the owner's order", func(ctx context.Context) error {
		got, err := standby.kernel.Destinations(ctx, web)
		if slices.EqualFunc(got, want, func(a, b ipvs.DestinationEntry) bool { return a.Addr == b.Addr }) {
			return nil
		}
		if len(got) == len(want) { // on a busy machine, the answer may have come too late
			err = standby.kernel.ByHand().Flush(ctx)
		}
		return fmt.Errorf("%v, %v", got, err)
	})
}
