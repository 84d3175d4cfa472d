package cli

import (
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

func TestSetupAgain(t *testing.T) {
	c := newCLI(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "config.yaml")
	step := func(name string, want int, says string, more ...string) {
		t.Helper()
		out, errOut, code := c.run("", append([]string{"setup", "--config", file, "--node", "n1", "--interface", "lo", "--others", "10.9.0.12", "--pair"}, more...)...)
		if code != want || !strings.Contains(out+errOut, says) {
			t.Errorf("%s: exit %d, want %d and %q:\n%s%s", name, code, want, says, out, errOut)
		}
	}
	step("first run", exitChanges, "wrote "+file, "--exit-code")
	edited := "# A comment.\n" + strings.ReplaceAll(read(t, dir, "config.yaml"), `"`, "'")
	if err := os.WriteFile(file, []byte(edited), 0o644); err != nil {
		t.Fatal(err)
	}
	step("second run", exitOK, "no change", "--exit-code")
	step("with --force", exitOK, "no change", "--exit-code", "--force")
	step("another flag", exitFailed, "+ track:\n", "--exit-code", "--track", "process=haproxy")
	step("a password", exitFailed, "{exec: [/bin/check, ******]}", "--track", "{exec: [/bin/check, sesame]}")
	step("a mistake beside it", exitUsage, "--track: value 1 is not an entry", "--track", "{exec: [/bin/check, sesame}")
	c.want("configuration", edited, read(t, dir, "config.yaml"))

	secret := read(t, dir, "secret")
	if err := os.Chmod(filepath.Join(dir, "secret"), 0o644); err != nil {
		t.Fatal(err)
	}
	step("a secret that the agent would refuse", exitChanges, "wrote "+filepath.Join(dir, "secret"), "--exit-code")
	c.must("", "agent", "--check", "--config", file)
	c.want("secret", secret, read(t, dir, "secret"))
	step("another flag with --force", exitOK, "restart it", "--track", "process=haproxy", "--force")
}

func TestSetupWithSecretFile(t *testing.T) {
	const first, second = "0123456789abcdefghijklmnopqrstuvwxyz", "zyxwvutsrqponmlkjihgfedcba9876543210"
	c := newCLI(t)
	dir, _, out := c.setUp("--interface", "lo", "--others", "10.9.0.12", "--secret-file", c.file("\ufeff"+first+"\r\n"+second+"\r\n"))
	c.want("secret", first+"\n"+second+"\n", read(t, dir, "secret"))
	again := []string{"setup", "--config", filepath.Join(dir, "config.yaml"), "--node", "n1", "--interface", "lo", "--others", "10.9.0.12", "--secret-file", "-"}
	c.want("the same from a pipe", "no change\n", c.must(first+"\n"+second, again...))
	for in, says := range map[string]string{second: "different secret", "": "standard input: the file is empty", strings.Repeat("s", 5000): "longer than"} {
		more, errOut, code := c.run(in, again...)
		if out += more + errOut; code != exitFailed || !strings.Contains(more+errOut, says) {
			t.Errorf("%.40q: exit %d, %s%s", in, code, more, errOut)
		}
	}
	if strings.Contains(out, first) || strings.Contains(out, second) {
		t.Errorf("a secret is printed:\n%s", out)
	}
}

// TestMembersAdd passes the printed line through a shell, for a secret with a checksum and one without.
func TestMembersAdd(t *testing.T) {
	for _, secret := range [][]string{nil, {"--secret", `an-operator's-own-secret-$(id)-"quoted"\n`}} {
		c := newCLI(t)
		dir, one, _ := c.setUp(append(secret, "--interface", "lo", "--vip", "none", "--others", "10.9.0.12,10.9.0.13", "--track", "{process: haproxy, fall: 3}")...)
		file := c.file(read(t, dir, "config.yaml") + "api: {socket: " + dir + "/none}\n")
		line, notes, code := c.run("", "members", "add", "--config", file)
		if code != exitOK || !strings.Contains(notes, "add those that it needs: api\n") {
			t.Fatalf("exit %d, %s", code, notes)
		}
		piped := pipedFile(t, line)
		_, command, _ := strings.Cut(line, " | ")
		words, err := exec.Command("/bin/sh", "-c", `printf '%s\n' `+command).Output()
		if err != nil {
			t.Fatal(err)
		}
		args := strings.Split(strings.TrimSpace(string(words)), "\n")[2:]
		args[len(args)-1] = piped
		next, two, _ := c.setUp(args...)
		if two.Cluster.SecretFile = one.Cluster.SecretFile; !reflect.DeepEqual(one, two) {
			t.Errorf("%s gives %+v, want %+v", line, two, one)
		}
		c.want("secret", read(t, dir, "secret"), read(t, next, "secret"))

		args[len(args)-1] = c.file(read(t, dir, "secret")[:len(read(t, dir, "secret"))-3])
		if _, errOut, code := c.run("", append([]string{"setup", "--config", t.TempDir() + "/c.yaml"}, args...)...); code != exitFailed || !strings.Contains(errOut, "incomplete or mistyped") {
			t.Errorf("a secret without its end: exit %d, %s", code, errOut)
		}
	}
}

func TestMembersAddPassesOnNoPassword(t *testing.T) {
	for entry, passed := range map[string]bool{
		`{exec: [/usr/bin/mysqladmin, -phunter2, ping]}`:  false,
		`{http: "http://127.0.0.1/health?token=hunter2"}`: false,
		`{exec: [/usr/local/bin/check]}`:                  true,
		`{http: "http://127.0.0.1:8008/primary"}`:         true,
	} {
		c := newCLI(t)
		dir, _, _ := c.setUp("--interface", "lo", "--vip", "none", "--others", "10.9.0.12,10.9.0.13", "--track", entry)
		line, notes, code := c.run("", "members", "add", "--config", c.file(read(t, dir, "config.yaml")+"api: {socket: "+dir+"/none}\n"))
		if code != exitOK || strings.Contains(line, "--track") != passed || strings.Contains(notes, "api, track\n") == passed {
			t.Errorf("%s: exit %d, %s%s", entry, code, line, notes)
		}
	}
}

func TestPrintedLineUnderSudo(t *testing.T) {
	t.Setenv("SUDO_COMMAND", "/usr/bin/ipvs-ha setup --peer 10.9.0.12")
	if _, _, out := newCLI(t).setUp("--peer", "10.9.0.12"); !strings.Contains(out, "\n  echo ") || !strings.Contains(out, " | sudo ipvs-ha setup --pair ") {
		t.Errorf("sudo is not between the pipe and the command:\n%s", out)
	}
}

// edit replaces texts in a file, and adds one to its end.
func edit(t *testing.T, file, more string, replacements ...string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(strings.NewReplacer(replacements...).Replace(read(t, file, ""))+more), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestSetupChangesOnlyWhatItsFlagsName(t *testing.T) {
	c := newCLI(t)
	dir, _, _ := c.setUp(strings.Fields("--interface lo --others 10.9.0.12 --pair --changes-alone --cluster web --sync-interface lo --program haproxy --initial-vip 10.9.0.10")...)
	file, moved := filepath.Join(dir, "config.yaml"), filepath.Join(dir, "moved")
	edit(t, file, "  - {exec: [/bin/primary, -pS3cret], primary: true} # mine\nhooks: {active: [/bin/up]}\n", dir+"/secret", moved)
	if err := errors.Join(os.Chmod(file, 0o640), os.Rename(dir+"/secret", moved)); err != nil {
		t.Fatal(err)
	}
	want, _ := configs.Load(file)
	again := func(flags string) (configs.Config, string) {
		t.Helper()
		out := c.must("", strings.Fields("setup --force --others 10.9.0.12 --config "+file+" "+flags)...)
		cfg, err := configs.Load(file)
		if err != nil {
			t.Fatal(err)
		}
		return cfg, out
	}

	for _, flags := range []string{"--initial-vip 10.9.0.99", "--initial-vip 10.9.0.100 --program haproxy --keep"} {
		got, out := again(flags)
		want.VIP.Initial = []netip.Prefix{netip.MustParsePrefix(strings.Fields(flags)[1] + "/32")}
		if !reflect.DeepEqual(got, want) || !strings.Contains(read(t, file, ""), "# mine") || modeOf(t, file) != 0o640 {
			t.Errorf("after %s, the file has the mode %v and:\n%s", flags, modeOf(t, file), read(t, file, ""))
		}
		if line := strings.Join(printed(t, out, false), " "); !strings.Contains(line, "--program haproxy") || strings.Contains(line, "S3cret") {
			t.Errorf("after %s, the line is %s", flags, line)
		}
	}
	if got, _ := again("--program nginx"); len(got.Track) != 2 || !got.Track[0].Primary || got.Track[1].Unit != "nginx.service" {
		t.Errorf("with another program, it tracks %+v", got.Track)
	}

	// The other node would keep what the line does not name.
	const removals = "--pair=false --track none --initial-vip none"
	got, out := again(removals)
	if got.Cluster.Pair || len(got.Track)+len(got.VIP.Initial) > 0 || !strings.Contains(out, removals+" --secret-file -") {
		t.Errorf("after the removals, it has %+v, and prints:\n%s", got, out)
	}
	if got, _ := again("--node n1 --interface lo --keep=false"); got.Cluster.Name != "lb" || len(got.Commands()) > 0 {
		t.Errorf("without --keep, it has %+v", got)
	}
}

func TestSetupKeepsAClusterWithoutASecret(t *testing.T) {
	c := newCLI(t)
	dir, _, _ := c.setUp("--peer", "10.9.0.12")
	file := filepath.Join(dir, "config.yaml")
	edit(t, file, "", dir+"/secret", "none")
	out := c.must("", "setup", "--force", "--peer", "10.9.0.13", "--config", file)
	if !strings.Contains(read(t, file, ""), `secret_file: "none"`) || !strings.Contains(out, "copy the file to 10.9.0.13") {
		t.Errorf("the file has\n%safter\n%s", read(t, file, ""), out)
	}
}

func TestSetupCorrectsOneFlag(t *testing.T) {
	for name, keys := range map[string]string{
		"a single node":     "cluster: {name: web, address: 127.0.0.1, expect: 1, secret_file: none}",
		"the second of two": "cluster: {name: web, address: 127.0.0.1, join: [10.9.0.11, 127.0.0.1], pair: true, secret_file: none}\nvip: {interface: lo}",
		"only the peer":     "cluster: {name: web, address: 127.0.0.1, join: [10.9.0.11], pair: true, secret_file: none}\nvip: {interface: lo}",
		"a node that joins": "cluster: {name: web, address: 127.0.0.1, join: [10.9.0.11, 10.9.0.12], secret_file: none}",
		"a witness":         "cluster: {name: web, address: 127.0.0.1, join: [10.9.0.11, 10.9.0.12, 127.0.0.1], expect: 3, secret_file: none}\nrole: witness",
		"an open member":    "cluster: {name: web, address: 127.0.0.1, join: [127.0.0.1, 10.9.0.12, 10.9.0.13], expect: 3}",
	} {
		t.Run(name, func(t *testing.T) {
			c := newCLI(t)
			data := t.TempDir()
			if err := os.WriteFile(data+"/node.json", []byte(`{"id": "1", "cluster_id": "2"}`), 0o600); err != nil {
				t.Fatal(err)
			}
			file := c.file("node: typo\ndata_dir: " + data + "\n" + keys + "\n")
			want, err := configs.Load(file)
			if err != nil {
				t.Fatal(err)
			}

			c.must("", "setup", "--force", "--config", file, "--node", "n1")
			want.Node = "n1"
			if got, _ := configs.Load(file); !reflect.DeepEqual(got, want) {
				t.Errorf("the file has:\n%s", read(t, file, ""))
			}
		})
	}
}

func TestSetupKeepsAWitness(t *testing.T) {
	c := newCLI(t)
	join := []string{"--join", "10.9.0.11,10.9.0.12,127.0.0.1", "--cluster", "lb", "--secret-file", c.file(strings.Repeat("s", 32))}
	dir, _, _ := c.setUp(append(join, "--witness")...)
	again := append([]string{"setup", "--force", "--config", dir + "/config.yaml"}, join...)

	c.want("without the flag", "no change\n", c.must("", again...))
	if out := c.must("", append(again, "--witness=false")...); !strings.Contains(out, "- role: witness") {
		t.Errorf("with the flag as false:\n%s", out)
	}
}

func modeOf(t *testing.T, file string) os.FileMode {
	t.Helper()
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	return info.Mode().Perm()
}

// redirected runs a command as with "> FILE" in a shell, and returns the mode of that file.
func redirected(t *testing.T, args ...string) os.FileMode {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	if err := out.Chmod(0o644); err != nil {
		t.Fatal(err)
	}

	var errOut strings.Builder
	if code := run(t.Context(), unlinked, args, strings.NewReader(""), out, &errOut); code != exitOK {
		t.Fatalf("%q: exit status %d: %s", args, code, &errOut)
	}
	return modeOf(t, out.Name())
}

func TestRedirectedSecretIsPrivate(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config.yaml")
	if mode := redirected(t, "setup", "--node", "n1", "--peer", "10.9.0.12", "--config", file); mode != 0o600 {
		t.Errorf("the output of setup has the mode %v", mode)
	}
	edit(t, file, "api: {socket: "+file+".none}\n")
	if mode := redirected(t, "members", "add", "--config", file); mode != 0o600 {
		t.Errorf("the output of members add has the mode %v", mode)
	}
}
