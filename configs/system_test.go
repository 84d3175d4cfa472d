package configs_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

// Go calls pidfd_open before it starts a command, and waits for ever if that kills the thread.
func TestBothUnitsSurviveAnOldSystemCallFilter(t *testing.T) {
	for _, name := range []string{"ipvs-ha.service", "ipvs-ha-checker.service"} {
		unit, err := configs.SystemFiles.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range []string{"SystemCallErrorNumber=EPERM", "SystemCallFilter=pidfd_open"} {
			if !slices.Contains(strings.Split(string(unit), "\n"), line) {
				t.Errorf("%s lacks %s", name, line)
			}
		}
	}
}

func TestTheAgentsUnitHidesNothingThatItReads(t *testing.T) {
	unit, err := configs.SystemFiles.ReadFile("ipvs-ha.service")
	if err != nil {
		t.Fatal(err)
	}

	for key, hidden := range map[string]string{
		"ProtectKernelModules": "the lists of modules", "PrivateTmp": "tracked files", "ProtectProc": "tracked processes",
		"ProcSubset": "the sysctls", "ProtectKernelTunables": "the kernel's symbols",
	} {
		if strings.Contains(string(unit), "\n"+key+"=") {
			t.Errorf("%s hides %s", key, hidden)
		}
	}
}
