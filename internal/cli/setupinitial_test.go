package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestSetupPassesInitialVIPsOn(t *testing.T) {
	c := newCLI(t)
	_, one, out := c.setUp("--interface", "lo", "--others", "10.9.0.12", "--keep", "--initial-vip", "10.9.0.100, 10.9.0.101/24", "--initial-vip", "2001:db8::1")
	_, two, _ := c.setUp(printed(t, out, false)...)
	_, witness, _ := c.setUp(append(printed(t, out, false), "--witness")...)
	const list = "[10.9.0.100/32 10.9.0.101/24 2001:db8::1/128] "
	c.want("the lists", list+list+"[]", fmt.Sprint(one.VIP.Initial, two.VIP.Initial, witness.VIP.Initial))
}

func TestSetupWithYesAsksNothing(t *testing.T) {
	dir := t.TempDir()
	for _, list := range []string{"10.9.0.100,10.9.0.101", "10.9.0.101,10.9.0.100"} { // the order is no difference
		screen, code := newCLI(t).onTerminal(nil, "setup", "--yes", "--keep", "--node", "n1", "--interface", "lo", "--others", "none",
			"--initial-vip", list, "--config", dir+"/config.yaml")
		if code != exitOK || strings.Contains(screen, "]: ") {
			t.Fatalf("exit %d:\n%s", code, screen)
		}
	}
}

func TestSetupSaysHowToChangeTheVIPsOfACluster(t *testing.T) {
	c, file := newCLI(t), t.TempDir()+"/config.yaml"
	for _, step := range []struct{ list, commands string }{
		{"10.9.0.10", ""},
		{"10.9.0.100", "  ipvs-ha vip add 10.9.0.100\n  ipvs-ha vip delete 10.9.0.10\n"},
		{"10.9.0.100/24,2001:db8::1", "  ipvs-ha vip add 10.9.0.100/24\n  ipvs-ha vip add 2001:db8::1\n"},
		{"2001:db8::1,10.9.0.100/24", ""},
		{"none", ""},
	} {
		_, warning, code := c.run("", "setup", "--force", "--node", "n1", "--interface", "lo", "--others", "none", "--initial-vip", step.list, "--config", file)
		if _, commands, _ := strings.Cut(warning, "on one node:\n"); code != exitOK || commands != step.commands {
			t.Errorf("%s: exit %d, want the commands %q:\n%s", step.list, code, step.commands, warning)
		}
	}
}
