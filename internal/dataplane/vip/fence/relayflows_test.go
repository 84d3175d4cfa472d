package fence

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/nftables"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestKernelRelaysWithoutEgress: a hook that no kernel has stands for egress before Linux 5.16.
func TestKernelRelaysWithoutEgress(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Isolate(t)
	egressHook = nftables.ChainHookRef(2)
	defer func() { egressHook = nftables.ChainHookEgress }()
	var f NFT
	defer f.Close()

	if err := f.TryRelay(); err != nil || !f.lacksEgress {
		t.Fatalf("the trial misses the hook: %t, %v", f.lacksEgress, err)
	}

	vips := []netip.Addr{netip.MustParseAddr("10.9.0.100")}
	if err := f.RelayNew(Relay{VIPs: vips, Sources: vips, Ports: []Port{{Interface: "lo", Index: 1}}}, time.Hour); err != nil {
		t.Fatal(err)
	}
	if err := f.RelayFlowsOf(slot.Default, time.Hour); err != nil {
		t.Error(err)
	}
}
