package cli

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func init() { // the daemons of the host must not change a test
	host.RunningDaemons = func(context.Context) ([]ipvs.Daemon, error) { return nil, nil }
}

func TestSetupSyncInterface(t *testing.T) {
	c, before := newCLI(t), host.RunningDaemons
	t.Cleanup(func() { host.RunningDaemons = before })
	for _, tt := range []struct {
		name, flag, daemon string
		err                error
		want, passed, says string
	}{
		{name: "a new host", says: "ports 7400 and 7401"},
		{name: "the flag", flag: "lo", daemon: "eth7", want: "lo", passed: "lo", says: "UDP port 8848"},
		{name: "keepalived", daemon: "eth7", want: "eth7", passed: "eth7", says: "a sync daemon runs on eth7"},
		{name: "none", flag: "none", daemon: "eth7", passed: "none"},
		{name: "an agent's daemon", daemon: "lo"},
		{name: "not root", err: os.ErrPermission, says: "cannot tell whether a sync daemon runs on this host: permission denied"},
	} {
		host.RunningDaemons = func(context.Context) ([]ipvs.Daemon, error) {
			if tt.daemon == "" {
				return nil, tt.err
			}
			return []ipvs.Daemon{{State: ipvs.Backup, Interface: tt.daemon}}, nil
		}
		dir, one, out := c.setUp("--interface", "lo", "--others", "10.9.0.12,10.9.0.13", "--sync-interface", tt.flag)
		line, passed := printed(t, out, false), ""
		if i := slices.Index(line, "--sync-interface"); i >= 0 {
			passed = line[i+1]
		}
		if one.Sync.Interface != tt.want || passed != tt.passed || slices.Contains(line, "--vip") || !strings.Contains(out, tt.says) || strings.Contains(out, "8848") != (tt.want != "") {
			t.Errorf("%s: sync.interface %q, want %q; output:\n%s", tt.name, one.Sync.Interface, tt.want, out)
		}
		c.want(tt.name+", again", "no change\n", c.must("", "setup", "--force", "--config", dir+"/config.yaml"))
		if _, witness, _ := c.setUp(append(line, "--witness")...); witness.Sync.Interface != "" {
			t.Errorf("%s: a witness has sync.interface %s", tt.name, witness.Sync.Interface)
		}
	}
}
