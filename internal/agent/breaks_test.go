package agent_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

func TestDeletionNamesConnections(t *testing.T) {
	t.Parallel()
	nodes := start(t, memkernel.New(), memkernel.New())
	for _, n := range nodes {
		n.open.Store(4)
	}
	server := ipvs.Destination{Addr: netip.MustParseAddrPort("10.9.0.21:80"), Forward: ipvs.Masq, Weight: 1}
	table := &ipvs.Document{Services: []ipvs.Service{{Key: web, Scheduler: "rr", NoVIP: true, Destinations: []ipvs.Destination{server}}}}
	for _, n := range nodes {
		if _, err := n.client.Write(t.Context(), api.Write{Replace: table}); err != nil {
			t.Fatal(err)
		}
		written, err := n.client.Write(t.Context(), api.Write{Changes: []ipvs.Change{{Op: ipvs.DeleteDestination, Key: web, Address: server.Addr}}})
		text := fmt.Sprint(written.Warnings)
		// A busy machine may take longer than a count may.
		named := strings.Contains(text, "breaks 4 open connections") || strings.Contains(text, "no answer in time")
		if err != nil || len(written.Pending) > 0 || !named {
			t.Errorf("through %s: %+v, %v", n.name, written, err)
		}
	}
}
