package agent_test

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// TestFailureIsAnEvent checks that a failure at startup is recorded as the cause of the shutdown, so that the next
// start does not report a crash.
func TestFailureIsAnEvent(t *testing.T) {
	t.Parallel()
	cfg := configs.Dev(t.TempDir())
	cfg.Cluster.Address = netip.MustParseAddr("192.0.2.1") // assigned to no host, RFC 5737
	for range 2 {
		if err := agent.Run(context.Background(), cfg, agent.Options{Kernel: memkernel.New()}); err == nil {
			t.Fatal("the agent runs with the address of another host")
		}
	}
	data, err := os.ReadFile(filepath.Join(cfg.DataDir, "events"))
	if err != nil {
		t.Fatal(err)
	}
	events := string(data)
	if n := strings.Count(events, "the agent has failed: "); n != 2 || strings.Count(events, "cannot assign requested address") != 2 || strings.Contains(events, "clean stop") {
		t.Errorf("the events of two starts that failed:\n%s", events)
	}
}
