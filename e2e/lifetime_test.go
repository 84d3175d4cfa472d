package e2e_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestVIPsOutlastABlockedKernel keeps the owner from renewing its addresses, at different times after their last renewal.
func TestVIPsOutlastABlockedKernel(t *testing.T) {
	testenv.Need(t, testenv.Guest, testenv.Full)
	const blocked = 2900 * time.Millisecond

	// The VIPs of earlier tests must be gone: one that expires during a block takes ours with it. See internal/dataplane/vip/fence.md.
	time.Sleep(15 * time.Second)

	p, owner, _ := startPair(t)
	logs, began := p.logsFromNow(), time.Now()

	for i := range 8 {
		release := blockedRTNL(p, owner)
		time.Sleep(blocked)
		release()
		time.Sleep(time.Second + time.Duration(i)*450*time.Millisecond)
	}

	p.checkNoGap(owner, began)
	if text := logs(); strings.Contains(text, "address-restored") {
		t.Errorf("a VIP has expired:\n%s", text)
	}
}
