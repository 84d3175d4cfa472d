package cli

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiserver"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

func TestEveryWriteShowsWarnings(t *testing.T) {
	c := newCLI(t)
	c.agent.warnings = []api.Warning{{Message: "take care"}}
	for _, line := range []string{
		"apply -f -", "service add fwmark://7", "rollback 1", "ipvsadm -A -f 8", "destination drain 10.9.0.21",
		"destination delete tcp://10.9.0.100:80 10.9.0.21 -o json",
	} {
		if _, errOut, code := c.run(smallTable, strings.Fields(line)...); code != exitOK || errOut != "ipvs-ha: warning: take care\n" {
			t.Errorf("%s: exit %d, %q", line, code, errOut)
		}
	}
}

func TestOnlyUnaskedLossesOfSettingsAreShown(t *testing.T) {
	c := newCLI(t)
	c.agent.warnings = []api.Warning{{Code: impact.DropsSettings, Message: "it is gone"}}
	for _, tt := range []struct {
		line  string
		warns bool
	}{
		{"apply -f -", true},
		{"service set tcp://10.9.0.100:80 --checks= --persistence-timeout 0", false},
		{"server set tcp://10.9.0.100:80 10.9.0.21 --checks=", false},
		{"ipvsadm -E -t 10.9.0.100:80 -s rr", true},
	} {
		if _, errOut, code := c.run(smallTable, strings.Fields(tt.line)...); code != exitOK || strings.Contains(errOut, "it is gone") != tt.warns {
			t.Errorf("%s: exit %d, %q", tt.line, code, errOut)
		}
	}
}

func TestIPVSAdmAndVIPs(t *testing.T) {
	c := newCLI(t)
	c.must(smallTable, "apply", "-f", "-")
	c.agent.vips = &api.VIPChange{Removed: []netip.Addr{netip.MustParseAddr("10.9.0.100")}}
	if out, errOut, code := c.run("", "ipvsadm", "-D", "-t", "10.9.0.100:80"); code != exitOK || out != "" || !strings.Contains(errOut, "VIP 10.9.0.100 removed") {
		t.Errorf("-D: exit %d, %q, %q", code, out, errOut)
	}
	c.agent.refusal = api.NewProblem(api.Refused, impact.ForceHint)
	if _, errOut, code := c.run("", "ipvsadm", "-A", "-t", "10.90.0.100:80"); code == exitOK || !strings.Contains(errOut, "run ipvs-ha service add") {
		t.Errorf("-A: exit %d, %q", code, errOut)
	}
}

func TestEditWarnsBeforeItAsks(t *testing.T) {
	c := newCLI(t)
	c.must(namedTable, "apply", "-f", "-")
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("VISUAL", "sed -i '1i vips: []'")
	screen, code := c.onTerminal([]func() string{say("n\n")}, "edit", "web")
	if code != exitFailed || !strings.Contains(screen, "no director takes the address") {
		t.Errorf("exit %d\n%s", code, screen)
	}
}

func TestRepeatedFlags(t *testing.T) {
	c := newCLI(t)
	file := filepath.Join(t.TempDir(), "more.yaml")
	if err := os.WriteFile(file, []byte("services: [{service: 'fwmark://7'}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		line, says string
		code       int
	}{
		{"plan -f - -f " + file, "2 services added", exitOK},
		{"apply -f - -f " + file, "2 services added", exitOK},
		{"apply -f - -f -", "given twice", exitUsage},
		{"destination drain 10.9.0.21 --service a --service b", "--service may be given only once", exitUsage},
		{"get --timeout 20 --timeout 30", "--timeout is given more than once", exitOK},
	} {
		if out, errOut, code := c.run(smallTable, strings.Fields(tt.line)...); code != tt.code || !strings.Contains(out+errOut, tt.says) {
			t.Errorf("%s: exit %d, %s%s", tt.line, code, out, errOut)
		}
	}
}

func TestReaderCanPlan(t *testing.T) {
	c := newCLI(t)
	socket, done := api.ReadSocket(c.socket), make(chan error, 1)
	go func() { done <- apiserver.NewServer(c.agent, nil).RunRead(t.Context(), socket) }()
	t.Cleanup(func() { <-done })
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		out, errOut, code := c.run(smallTable, "plan", "-f", "-", "--api", "unix://"+socket)
		if strings.Contains(errOut, "cannot connect") && time.Now().Before(deadline) {
			continue
		}
		if code != exitOK || !strings.Contains(out, "not checked: that needs the role operator") {
			t.Errorf("exit %d, %s%s", code, out, errOut)
		}
		c.must(smallTable, "apply", "-f", "-")
		if out := c.must("services: []", "plan", "-f", "-", "--api", "unix://"+socket); !strings.Contains(out, "their number is unknown (that needs the role operator)") {
			t.Errorf("a deletion: %s", out)
		}
		return
	}
}
