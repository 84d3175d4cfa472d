package agent_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// busyKernel is a kernel whose destinations have open connections.
type busyKernel struct {
	*memkernel.Kernel
	open *atomic.Uint32 // of each destination
}

func (k busyKernel) Destinations(ctx context.Context, key ipvs.ServiceKey) ([]ipvs.DestinationEntry, error) {
	entries, err := k.Kernel.Destinations(ctx, key)
	for i := range entries {
		entries[i].ActiveConnections, entries[i].InactiveConnections = k.open.Load(), 100
	}
	return entries, err
}

// TestDrainServer drains a real server of two services, through a standby and the active director.
func TestDrainServer(t *testing.T) {
	t.Parallel()
	nodes := start(t, memkernel.New(), memkernel.New())
	other := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:443"))
	server := ipvs.Target{Address: netip.MustParseAddr("10.9.0.21")}
	table := &ipvs.Document{}
	for _, key := range []ipvs.ServiceKey{web, other} {
		s := ipvs.Service{Key: key, Scheduler: "rr", NoVIP: true}
		for _, address := range []string{"10.9.0.21", "10.9.0.22"} {
			s.Destinations = append(s.Destinations, ipvs.Destination{Addr: netip.AddrPortFrom(netip.MustParseAddr(address), key.Port), Forward: ipvs.Masq, Weight: 5})
		}
		table.Services = append(table.Services, s)
	}
	if _, err := nodes[0].client.Write(t.Context(), api.Write{Replace: table}); err != nil {
		t.Fatal(err)
	}
	weights := func(n *node) string {
		held, err := n.kernel.Table(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var text []string
		for s := range held.Services() {
			for _, d := range s.Destinations {
				if !s.Key.IsInternal() {
					text = append(text, fmt.Sprint(d.Weight))
				}
			}
		}
		return strings.Join(text, " ")
	}
	everywhere := func(want string) {
		t.Helper()
		for _, n := range nodes {
			await(t, "the weights in the kernel of "+n.name, func(context.Context) error {
				if have := weights(n); have != want {
					return fmt.Errorf("weights %s, want %s", have, want)
				}
				return nil
			})
		}
	}
	for i, n := range nodes {
		result, err := n.client.DrainServer(t.Context(), ipvs.Drain{Address: server.Address, Reason: "new disk"})
		if err != nil || len(result.Services) != 2 || result.Pending != "" || !result.Changed {
			t.Fatalf("drain through %s: %+v, %v", n.name, result, err)
		}
		if again, err := n.client.DrainServer(t.Context(), ipvs.Drain{Address: server.Address, Reason: "new disk"}); err != nil || again.Changed {
			t.Errorf("drain again: %+v, %v", again, err)
		}
		status, err := n.client.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, holder := range nodes {
			if holder.name == status.Leader && weights(holder) != "0 5 0 5" {
				t.Errorf("the drain returns, but the active director has the weights %s", weights(holder))
			}
			holder.open.Store(0)
			if holder.name == status.Leader {
				holder.open.Store(7)
			}
		}
		everywhere("0 5 0 5")
		if !strings.Contains(fmt.Sprint(status.Warnings), "drained real server: 10.9.0.21 (new disk)") {
			t.Errorf("the status does not name the drained server: %v", status.Warnings)
		}
		if c, err := n.client.Connections(t.Context(), server); err != nil || c != (api.Connections{Node: status.Leader, Open: 14}) {
			t.Errorf("connections, counted through %s: %+v, %v, want 14 on %s", n.name, c, err, status.Leader)
		}
		// A new table does not end the drain.
		table.Services[0].Scheduler = []string{"wrr", "rr"}[i]
		if _, err := n.client.Write(t.Context(), api.Write{Replace: table}); err != nil {
			t.Fatal(err)
		}
		everywhere("0 5 0 5")
		if result, err := n.client.UndrainServer(t.Context(), server); err != nil || !result.Changed {
			t.Fatalf("undrain: %+v, %v", result, err)
		}
		everywhere("5 5 5 5")
		if _, err := n.client.UndrainServer(t.Context(), server); api.KindOf(err) != api.NotFound {
			t.Errorf("undrain twice: %v", err)
		}
	}
	// The result shows when the kernel has not applied the drain.
	for _, n := range nodes {
		n.kernel.Refuse(func(op, _ string) error {
			if op == kernel.OpSetDestination {
				return errors.New("busy")
			}
			return nil
		})
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	result, err := nodes[0].client.DrainServer(ctx, ipvs.Drain{Address: server.Address})
	if err != nil || !strings.Contains(result.Pending, "still sends new connections to 2 destinations") {
		t.Errorf("drain that the kernels refuse: %+v, %v", result, err)
	}
	unknown := ipvs.Drain{Address: netip.MustParseAddr("10.9.0.99")}
	if _, err := nodes[0].client.DrainServer(t.Context(), unknown); api.KindOf(err) != api.NotFound || !strings.Contains(err.Error(), "no such destination") {
		t.Errorf("drain of a server that no service has: %v", err)
	}
}
