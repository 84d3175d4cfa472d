package host

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

func TestRootDropInLiftsEveryRestriction(t *testing.T) {
	unit, err := configs.SystemFiles.ReadFile("ipvs-ha-checker.service")
	if err != nil {
		t.Fatal(err)
	}
	harmless := strings.Fields(`Description Documentation Before After StartLimitIntervalSec ConditionPathExists WantedBy
		ExecStart Restart RestartSec OOMPolicy RuntimeDirectory RuntimeDirectoryMode CacheDirectory CacheDirectoryMode SupplementaryGroups`)
	lifted := map[string]string{
		"User": "root", "CapabilityBoundingSet": "~", "ProtectSystem": "no", "ProtectProc": "default",
		"UMask": "0022", "KillMode": "process", "Nice": "0", "OOMScoreAdjust": "0",
	}
	for line := range strings.SplitSeq(string(unit), "\n") {
		key, value, isSetting := strings.Cut(line, "=")
		if !isSetting || strings.HasPrefix(key, "#") || slices.Contains(harmless, key) {
			continue
		}
		want := key + "=" + lifted[key]
		if value == "yes" {
			want = key + "=no"
		}
		if !strings.Contains(string(rootDropIn), "\n"+want+"\n") {
			t.Errorf("the unit has %s, and checker-root.conf lacks %s", line, want)
		}
	}
}

func TestSetPrivileges(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if err := os.WriteFile(dir+"/systemctl", []byte("#!/bin/sh\necho $* >>$0.calls; echo $REFUSAL; [ -z \"$REFUSAL\" ]"), 0o755); err != nil {
		t.Fatal(err)
	}
	path, cmd := filepath.Join(dir, "unit.d", "privileges.conf"), privilegesCommand()
	cmd.SetContext(t.Context())
	for i, root := range []bool{false, true, true, false} {
		var out strings.Builder
		cmd.SetOut(&out)
		if err := setPrivileges(cmd, path, root); err != nil {
			t.Fatal(err)
		}
		if text, _ := os.ReadFile(path); slices.Equal(text, rootDropIn) != root || strings.Contains(out.String(), "run as root") != root {
			t.Errorf("root: %t: printed %q, and left %q", root, &out, text)
		}
		if calls, _ := os.ReadFile(dir + "/systemctl.calls"); string(calls) != strings.Repeat("daemon-reload\ntry-restart ipvs-ha-checker.service\n", i+1) {
			t.Errorf("calls of systemctl: %q", calls)
		}
	}
	t.Setenv("REFUSAL", "no bus")
	if err := setPrivileges(cmd, path, true); err == nil || !strings.Contains(err.Error(), "no bus") {
		t.Errorf("with a failing systemctl: %v", err)
	}
}
