package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

// setUp runs "ipvs-ha setup" for a new directory, checks that the agent accepts the result, and returns
// the configuration and the output.
func (c *cli) setUp(args ...string) (dir string, cfg configs.Config, out string) {
	c.t.Helper()
	dir = c.t.TempDir()
	file := filepath.Join(dir, "config.yaml")
	out = c.must("", append([]string{"setup", "--node", "n1", "--config", file}, args...)...)
	c.must("", "agent", "--check", "--config", file)
	cfg, err := configs.Load(file)
	if err != nil {
		c.t.Fatal(err)
	}
	return dir, cfg, out
}

// printed returns the arguments of the command line for the next nodes, or for the witness. A file stands for its pipe.
func printed(t *testing.T, out string, witness bool) []string {
	t.Helper()
	for line := range strings.Lines(out) {
		if _, args, found := strings.Cut(line, " | ipvs-ha setup "); found && strings.Contains(line, "--witness") == witness {
			return strings.Fields(strings.Replace(args, "--secret-file -", "--secret-file "+pipedFile(t, line), 1))
		}
	}
	t.Fatalf("no line for the next nodes in:\n%s", out)
	return nil
}

// pipedFile returns a file with what a printed line writes into its pipe. No argument of the command may have that text.
func pipedFile(t *testing.T, line string) string {
	t.Helper()
	source, command, _ := strings.Cut(line, " | ")
	secret, err := exec.Command("/bin/sh", "-c", "PATH=; "+source).Output() // only the shell itself may print it
	if err != nil || strings.Contains(command, strings.TrimSpace(string(secret))) {
		t.Fatalf("the secret is an argument in %q: %v", line, err)
	}

	file := filepath.Join(t.TempDir(), "piped")
	if err := os.WriteFile(file, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestSetupOfThreeDirectors(t *testing.T) {
	c := newCLI(t)
	first, one, out := c.setUp("--interface", "lo", "--others", "10.9.0.12,::2")
	if got := one.Cluster; got.Name != "lb" || got.Address.String() != "127.0.0.1" || got.Expect != 3 || strings.Join(got.Join, " ") != "127.0.0.1 10.9.0.12 ::2" {
		t.Errorf("first node: %+v", got)
	}
	if one.Sync.Interface != "" || one.VIP.Interface != "lo" {
		t.Errorf("interfaces %q and %q, want none and lo", one.Sync.Interface, one.VIP.Interface)
	}
	next, two, more := c.setUp(printed(t, out, false)...)
	if strings.Contains(more, "--secret") {
		t.Errorf("the second node prints the secret again:\n%s", more)
	}
	two.Cluster.SecretFile = one.Cluster.SecretFile
	c.want("configuration of the next node", fmt.Sprintf("%+v", one), fmt.Sprintf("%+v", two))
	c.want("secret of the next node", read(t, first, "secret"), read(t, next, "secret"))
	if info, err := os.Stat(filepath.Join(first, "secret")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("secret: %v, %v", info.Mode(), err)
	}
}

func TestSetupWithWitness(t *testing.T) {
	c := newCLI(t)
	_, one, out := c.setUp("--interface", "lo", "--vip", "none", "--others", "10.9.0.12", "--witness-address", "10.9.0.13", "--cluster", "yes")
	if one.Cluster.Expect != 3 || one.Cluster.AllowTwoVoters || one.VIP.Interface != "" || one.Cluster.Name != "yes" {
		t.Errorf("first node: %+v", one)
	}
	if line := strings.Join(printed(t, out, false), " "); !strings.Contains(line, " --vip none ") {
		t.Errorf("the next node gets other virtual addresses: %s", line)
	}
	_, witness, _ := c.setUp(printed(t, out, true)...)
	if witness.Role != configs.Witness || witness.Sync.Interface != "" || witness.VIP.Interface != "" || witness.Cluster.Expect != 3 {
		t.Errorf("witness: %+v", witness)
	}
}

func TestSetupOfTwoDirectors(t *testing.T) {
	c := newCLI(t)
	_, one, out := c.setUp("--interface", "lo", "--others", "10.9.0.12")
	if one.Cluster.Expect != 2 || !one.Cluster.AllowTwoVoters || one.Cluster.Pair || !strings.Contains(out, "do NOT fail over") || !strings.HasSuffix(out, "--pair --force.\n") {
		t.Errorf("configuration %+v, output %s", one.Cluster, out)
	}
}

func TestSetupOfPair(t *testing.T) {
	c := newCLI(t)
	_, one, out := c.setUp("--interface", "lo", "--others", "10.9.0.12", "--pair")
	if !one.Cluster.Pair || strings.Contains(out, "witness") {
		t.Errorf("configuration %+v, output %s", one.Cluster, out)
	}
	_, two, _ := c.setUp(printed(t, out, false)...)
	two.Cluster.SecretFile = one.Cluster.SecretFile
	c.want("configuration of the second node", fmt.Sprintf("%+v", one), fmt.Sprintf("%+v", two))

	_, replacement, _ := c.setUp("--pair", "--interface", "lo", "--join", "10.9.0.12", "--cluster", "lb", "--secret", strings.Repeat("s", 43))
	if got := replacement.Cluster; !got.Pair || strings.Join(got.Join, " ") != "10.9.0.12" {
		t.Errorf("a replacement with a new address: %+v", got)
	}
}

func TestSetupWithChangesAlone(t *testing.T) {
	c := newCLI(t)
	_, one, out := c.setUp("--interface", "lo", "--others", "10.9.0.12", "--pair", "--changes-alone")
	if _, two, _ := c.setUp(printed(t, out, false)...); !one.Cluster.ChangesAlone || !two.Cluster.ChangesAlone {
		t.Errorf("configurations %+v and %+v, output %s", one.Cluster, two.Cluster, out)
	}
	_, errOut, code := c.run("", "setup", "--config", t.TempDir()+"/config.yaml", "--interface", "lo", "--others", "10.9.0.12", "--changes-alone")
	if code == 0 || !strings.Contains(errOut, "needs --pair") {
		t.Errorf("without --pair: exit %d, %s", code, errOut)
	}
}

func TestSetupOfOneDirector(t *testing.T) {
	c := newCLI(t)
	_, one, out := c.setUp("--interface", "lo", "--others", "none")
	if one.Cluster.Expect != 1 || len(one.Cluster.Join) != 0 || strings.Contains(out, "--join") {
		t.Errorf("configuration %+v, output %s", one.Cluster, out)
	}
}

// TestSetupOfLaterNode sets up a node that the first one did not know.
func TestSetupOfLaterNode(t *testing.T) {
	c := newCLI(t)
	_, later, _ := c.setUp("--interface", "lo", "--join", "10.9.0.11,10.9.0.12", "--cluster", "lb", "--secret", strings.Repeat("s", 43))
	if later.Cluster.Expect != 0 || later.Cluster.Address.String() != "127.0.0.1" || len(later.Cluster.Join) != 2 {
		t.Errorf("later node: %+v", later.Cluster)
	}
}

func TestSetupOfManyDirectors(t *testing.T) {
	c := newCLI(t)
	_, first, _ := c.setUp("--interface", "lo", "--others", "::2,::3,::4,::5,::6,::7,::8")
	if first.Cluster.Expect != 5 {
		t.Errorf("first node: %+v", first.Cluster)
	}
	for join, want := range map[string]int{
		"::2,::3,::4,::5,127.0.0.1,::6,::7,::8": 5,
		"::2,::3,::4,::5,::6,127.0.0.1,::7,::8": 0,
		"::2,::3,::4,::5,::6,::7,127.0.0.1":     7,
	} {
		if _, cfg, _ := c.setUp("--join", join, "--cluster", "lb", "--secret", strings.Repeat("s", 43)); cfg.Cluster.Expect != want {
			t.Errorf("%s: expect %d, want %d", join, cfg.Cluster.Expect, want)
		}
	}
}

func TestSetupReplacesNothing(t *testing.T) {
	c := newCLI(t)
	dir, _, _ := c.setUp("--interface", "lo", "--others", "none")
	config, secret := read(t, dir, "config.yaml"), read(t, dir, "secret")
	again := []string{"setup", "--config", filepath.Join(dir, "config.yaml"), "--node", "n2", "--interface", "lo", "--others", "none"}
	if _, errOut, code := c.run("", again...); code != exitFailed || !strings.Contains(errOut, "to replace them, add --force") {
		t.Errorf("exit %d, %s", code, errOut)
	}
	c.want("configuration", config, read(t, dir, "config.yaml"))
	c.must("", append(again, "--force")...)
	c.want("configuration after --force", strings.Replace(config, "n1", "n2", 1), read(t, dir, "config.yaml"))
	c.want("saved configuration", config, read(t, dir, "config.yaml.saved-1"))
	c.want("secret after --force", secret, read(t, dir, "secret"))

	if err := os.Remove(filepath.Join(dir, "config.yaml")); err != nil {
		t.Fatal(err)
	}
	join := []string{"setup", "--config", filepath.Join(dir, "config.yaml"), "--join", "127.0.0.1,10.9.0.12", "--cluster", "lb", "--secret", strings.Repeat("s", 43)}
	if out, errOut, code := c.run("", join...); code != exitFailed || !strings.Contains(out, "contains a different secret") {
		t.Errorf("exit %d, %s", code, errOut)
	}
	c.want("secret", secret, read(t, dir, "secret"))
	c.must("", append(join, "--force")...)
	c.want("saved secret", secret, read(t, dir, "secret.saved-1"))
}

func TestSetupMistakes(t *testing.T) {
	c := newCLI(t)
	secret := " --secret " + strings.Repeat("s", 43)
	for _, tt := range []struct{ args, says string }{
		{"", "without a terminal, --others is required"},
		{"--others 10.9.0.300", `the other nodes: "10.9.0.300" is not an IP address`},
		{"--others 127.0.0.1 --interface lo", "127.0.0.1 is in the list of nodes twice"},
		{"--others none --interface eth99", `no interface "eth99" that is up`},
		{"--others none --interface lo --vip eth99", `no interface "eth99" for virtual addresses`},
		{"--others none --interface lo --sync-interface eth99", `--sync-interface: no interface "eth99" that is up`},
		{"--others none --interface lo --node d_1", `node: "d_1" has a character other than`},
		{"--others 10.9.0.12 --interface lo --witness-address 10.9.0.13,10.9.0.14", "want one address or none: there are several"},
		{"--pair --interface lo --others none", "a pair needs the address of the other node"},
		{"--pair --interface lo --others 10.9.0.12,10.9.0.13", "a pair is two nodes, but there are 3"},
		{"--pair --interface lo --others 10.9.0.12 --vip none", "a pair needs an interface for virtual addresses"},
		{"--pair --interface lo --others 10.9.0.12 --witness-address 10.9.0.13", "a pair has no witness"},
		{"--pair --witness --join 127.0.0.1,10.9.0.12 --cluster lb" + secret, "a pair has no witness"},
		{"--join 127.0.0.1", "--join needs --cluster and --secret"},
		{"--join 127.0.0.1 --others none", "--join is for the others"},
		{"--join 127.0.0.1 --cluster lb --secret short", "secret 1 has 5 characters but needs at least 32"},
		{"--join 127.0.0.1 --cluster lb --secret-file /none", "/none: no such file"},
		{"--others none --secret-file -" + secret, "mutually exclusive"},
		{"--others none --secret-file=", "is empty; leave it out"},
		{"--service-only", "--config has no effect with --service-only"},
		{"--module-only --service-only", "has no effect with --module-only"},
		{"--witness --others none", "--witness needs --join"},
		{"--witness --vip lo --join 127.0.0.1,10.9.0.12 --cluster lb" + secret, "a witness takes no virtual addresses"},
		{"--witness --join 127.0.0.1 --cluster lb" + secret, "a cluster needs a director"},
	} {
		dir := t.TempDir()
		_, errOut, code := c.run("", append([]string{"setup", "--config", filepath.Join(dir, "config.yaml")}, strings.Fields(tt.args)...)...)
		if code == exitOK || !strings.Contains(errOut, tt.says) {
			t.Errorf("setup %s: exit %d, %s, want it to say %s", tt.args, code, errOut, tt.says)
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
			t.Errorf("setup %s: wrote %v, %v", tt.args, files, err)
		}
	}
	if _, errOut, code := c.run("", "setup", "--config", filepath.Join(t.TempDir(), "config.yaml")); code != exitUsage || !strings.Contains(errOut, "ipvs-ha: setup: ") {
		t.Errorf("a missing answer is no usage error: exit %d, %s", code, errOut)
	}
}

func read(t *testing.T, dir, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// TestSetupAsks answers the questions on a terminal.
func TestSetupAsks(t *testing.T) {
	for _, tt := range []struct {
		name      string
		answers   []string
		questions int
		code      int
		want      string // part of the configuration
	}{
		{"one director", []string{"\n", "lo\n", "none\n", "\n"}, 4, exitOK, "expect: 1\n"},
		{"with a witness", []string{"web\n", "lo\n", "\n", "10.9.0.12\n", "10.9.0.13\n", "\n"}, 6, exitOK, "  join: [\"127.0.0.1\", \"10.9.0.12\", \"10.9.0.13\"]\n  expect: 3\n"},
		{"pair", []string{"\n", "lo\n", "\n", "10.9.0.12\n", "\n", "\n"}, 6, exitOK, "  join: [\"127.0.0.1\", \"10.9.0.12\"]\n  pair: true\n"},
		{"neither", []string{"\n", "lo\n", "\n", "10.9.0.12\n", "none\n", "none\n"}, 6, exitOK, "allow_two_voters: true\n"},
		{"two without VIPs", []string{"\n", "lo\n", "none\n", "10.9.0.12\n", "\n"}, 5, exitOK, "allow_two_voters: true\n"},
		{"three directors", []string{"\n", "lo\n", "\n", "10.9.0.12 10.9.0.13\n", "\n"}, 5, exitOK, "expect: 3\n"},
		{"mistakes", []string{"my lb\n", "\n", "eht0\n", "lo\n", "eht0\n", "\n", "10.9.0.300\n", "127.0.0.1\n", "10.9.0.12\n", "10.9.0.12\n", "\n", "\n"}, 12, exitOK, "  pair: true\n"},
		{"programs", []string{"\n", "lo\n", "\n", "\n", "haproxy, named\n"}, 5, exitOK, "  - {process: \"haproxy\"}\n  - {process: \"named\"}\n"},
		{"an instance", []string{"\n", "lo\n", "\n", "\n", "postgresql@15-main\n"}, 5, exitOK, "  - {unit: \"postgresql@15-main.service\", at_once: true}\n"},
		{"a service", []string{"\n", "lo\n", "\n", "\n", "haproxy.service\n"}, 5, exitOK, "  - {unit: \"haproxy.service\", at_once: true}\n"},
		{"no program", []string{"\n", "lo\n", "\n", "\n", "No\n"}, 5, exitOK, "expect: 1\n"},
		{"a wrong entry", []string{"\n", "lo\n", "\n", "\n", "proces=haproxy\n", "tcp=127.0.0.1:80\n"}, 6, exitOK, "{tcp: \"127.0.0.1:80\"}"},
		{"the answers of an older script", []string{"\n", "lo\n", "\n", "\n", "\x04"}, 5, exitOK, "expect: 1\n"},
		{"interrupt at the end", []string{"\n", "lo\n", "\n", "\n", ctrlC}, 5, exitFailed, ""},
		{"end of input", []string{"\n", "eht0\n", "\x04"}, 3, exitFailed, ""},
		{"interrupt", []string{"\n", "lo\n", ctrlC}, 3, exitFailed, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCLI(t)
			dir := t.TempDir()
			var answers []func() string
			for _, a := range tt.answers {
				answers = append(answers, say(a))
			}
			screen, code := c.onTerminal(answers, "setup", "--node", "n1", "--config", filepath.Join(dir, "config.yaml"))
			if questions := strings.Count(screen, "]: "); questions != tt.questions || code != tt.code {
				t.Fatalf("%d questions, exit %d; want %d and %d\n%s", questions, code, tt.questions, tt.code, screen)
			}
			if tt.want == "" {
				if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
					t.Errorf("wrote %v, %v", files, err)
				}
				return
			}
			const tracks = `{process: "`
			if got := read(t, dir, "config.yaml"); !strings.Contains(got, tt.want) || strings.Contains(got, tracks) != strings.Contains(tt.want, tracks) {
				t.Errorf("configuration\n%swant it to have this, and no other process\n%s", got, tt.want)
			}
		})
	}
}
