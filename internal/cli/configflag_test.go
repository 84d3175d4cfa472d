package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

func TestDefaultConfig(t *testing.T) {
	dir, before := t.TempDir(), session.DefaultConfig
	t.Cleanup(func() { session.DefaultConfig = before })
	t.Setenv("IPVS_HA_API", "")
	session.DefaultConfig = filepath.Join(dir, "config.yaml")
	expect := func(args string, want int, says string) {
		t.Helper()
		var out strings.Builder
		if code := run(t.Context(), unlinked, strings.Fields(args), nil, &out, &out); code != want || !strings.Contains(out.String(), says) {
			t.Errorf("%s: exit %d, want %d and %q\n%s", args, code, want, says, &out)
		}
	}
	commands := []string{"agent", "agent --check", "checker", "release", "recover --dead d2,d3"}
	for _, args := range commands {
		expect(args, exitUsage, "there is no "+session.DefaultConfig)
	}
	write := func(text string) {
		if err := os.WriteFile(session.DefaultConfig, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("trak: []\n")
	for _, args := range commands {
		expect(args, exitFailed, session.DefaultConfig+":1: trak")
	}
	write(fmt.Sprintf("node: w\nrole: witness\ndata_dir: %s/data\ncluster: {name: lb, address: 127.0.0.1, expect: 3}\napi: {socket: %[1]s/api.sock}\n", dir))
	expect("agent --check", exitOK, session.DefaultConfig+": ok")
	expect("recover --dead d2", exitFailed, dir+"/data") // no agent runs, so it looks at the data
}
