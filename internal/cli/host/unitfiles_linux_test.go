package host

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// TestUnitFile checks that systemd restarts the agent after every exit, except when the node must
// not come back, and protects it from a lack of memory.
func TestUnitFile(t *testing.T) {
	unit, err := os.ReadFile("../../../configs/ipvs-ha.service")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"Restart=always", fmt.Sprintf("RestartPreventExitStatus=%d", session.ExitRemoved), "StartLimitIntervalSec=0",
		"LimitMEMLOCK=infinity", "MemorySwapMax=0", "OOMScoreAdjust=" + oomScore,
	} {
		if !strings.Contains(string(unit), "\n"+line+"\n") {
			t.Errorf("configs/ipvs-ha.service lacks %s", line)
		}
	}
}

// TestCheckerUnitFile checks that systemd creates the directory of the default socket.
func TestCheckerUnitFile(t *testing.T) {
	unit, err := os.ReadFile("../../../configs/ipvs-ha-checker.service")
	if err != nil {
		t.Fatal(err)
	}
	directory := strings.TrimPrefix(filepath.Dir(configs.Default().Checks.Socket), "/run/")
	if !strings.Contains(string(unit), "\nRuntimeDirectory="+directory+"\n") {
		t.Errorf("configs/ipvs-ha-checker.service does not create /run/%s", directory)
	}
}
