package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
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
	for _, secret := range [][]string{nil, {"--secret", `an-operator's-own-secret-$(id)-"quoted"`}} {
		c := newCLI(t)
		dir, one, _ := c.setUp(append(secret, "--interface", "lo", "--vip", "none", "--others", "10.9.0.12,10.9.0.13", "--track", "{process: haproxy, fall: 3}")...)
		file := c.file(read(t, dir, "config.yaml") + "api: {socket: " + dir + "/none}\n")
		line, notes, code := c.run("", "members", "add", "--config", file)
		if code != exitOK || !strings.Contains(notes, "add those that it needs: api\n") {
			t.Fatalf("exit %d, %s", code, notes)
		}
		words, err := exec.Command("/bin/sh", "-c", `printf '%s\n' `+line).Output()
		if err != nil {
			t.Fatal(err)
		}
		args := strings.Split(strings.TrimSpace(string(words)), "\n")[2:]
		next, two, _ := c.setUp(args...)
		if two.Cluster.SecretFile = one.Cluster.SecretFile; !reflect.DeepEqual(one, two) {
			t.Errorf("%s gives %+v, want %+v", line, two, one)
		}
		c.want("secret", read(t, dir, "secret"), read(t, next, "secret"))

		last := &args[len(args)-1]
		*last = (*last)[:len(*last)-2]
		if _, errOut, code := c.run("", append([]string{"setup", "--config", t.TempDir() + "/c.yaml"}, args...)...); code != exitFailed || !strings.Contains(errOut, "incomplete or mistyped") {
			t.Errorf("a line without its end: exit %d, %s", code, errOut)
		}
	}
}
