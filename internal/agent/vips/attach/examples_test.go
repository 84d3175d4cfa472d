package attach

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// fakeTool stands for aws and hcloud. It records its arguments, and fails with 1 as hcloud does.
const fakeTool = `#!/bin/sh
echo "$HCLOUD_TOKEN $*" >>"$CALLS"
[ "$ANSWER" != fail ] && printf '%s\n' "$ANSWER"
`

// packaged returns the path of a script. It looks at the file, or else go test would keep its result after an edit.
func packaged(t *testing.T, script string) string {
	path, err := filepath.Abs("../../../../packaging/attach/" + script)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func TestExamplesWithoutTools(t *testing.T) {
	for script, want := range map[string]string{"aws": "a snap cannot run", "hetzner": "there is no hcloud"} {
		cmd := exec.Command(packaged(t, script), "verify", "42", "x")
		cmd.Env = []string{"PATH=" + t.TempDir(), "IPVS_HA_VIP=192.0.2.1"}
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 2 || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: %s", script, err, out)
		}
	}
}

// TestExamples runs the packaged scripts with a PATH that has no real tool of a provider.
func TestExamples(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"aws": fakeTool, "hcloud": fakeTool, "token": "secret\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"cat", "jq"} {
		path := testenv.Program(t, name)
		if err := os.Symlink(path, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	const floating = `[{"id": 4, "ip": "192.0.2.10", "server": 43}, {"id": 5, "ip": "192.0.2.1", "server": 42}]`
	for _, tt := range []struct {
		command, answer string
		status          int
		call            string
	}{
		{"aws attach r eni-1", "{}", 0, "ec2 assign-private-ip-addresses --region r --network-interface-id eni-1 --private-ip-addresses 192.0.2.1 --allow-reassignment\n"},
		{"aws attach r eni-1", "fail", 2, ""},
		{"aws verify r eni-1", "192.0.2.9\t192.0.2.1", 0, "ec2 describe-network-interfaces --region r --network-interface-ids eni-1 "},
		{"aws verify r eni-1", "192.0.2.9\t192.0.2.10", 1, ""},
		{"aws verify r eni-1", "", 2, ""},
		{"aws verify r eni-1", "fail", 2, ""},
		{"aws verify eni-1", "192.0.2.9", 2, ""},
		{"hetzner attach 43 token", floating, 0, "secret floating-ip assign 5 43\n"},
		{"hetzner verify 42 token", floating, 0, ""},
		{"hetzner verify 43 token", floating, 1, ""},
		{"hetzner verify 42 token", `[{"id": 5, "ip": "192.0.2.1", "server": null}]`, 1, ""},
		{"hetzner verify 42 token", "null", 2, ""},
		{"hetzner verify 42 token", "<html>", 2, ""},
		{"hetzner verify 42 token", "fail", 2, ""},
		{"hetzner verify 42 missing", floating, 2, ""},
		{"hetzner verify lb1 token", floating, 2, ""},
	} {
		args, calls := strings.Fields(tt.command), filepath.Join(t.TempDir(), "calls")
		cmd := exec.Command(packaged(t, args[0]), args[1:]...)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + dir, "IPVS_HA_VIP=192.0.2.1", "CALLS=" + calls, "ANSWER=" + tt.answer}
		out, err := cmd.CombinedOutput()
		called, _ := os.ReadFile(calls) // missing if the script has refused its arguments
		if cmd.ProcessState.ExitCode() != tt.status || !strings.Contains(string(called), tt.call) {
			t.Errorf("%s with the answer %q: %v, want status %d: %s\ncalls: %s", tt.command, tt.answer, err, tt.status, out, called)
		}
	}
}
