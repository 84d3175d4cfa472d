package cli

import (
	"bufio"
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/godbus/dbus/v5"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// withoutBus returns a CLI that cannot reach this machine's systemd.
func withoutBus(t *testing.T) *cli {
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+filepath.Join(t.TempDir(), "none"))
	return newCLI(t)
}

// throughShell splits a line as a shell does.
func throughShell(t *testing.T, line string) []string {
	t.Helper()
	words, err := exec.Command("/bin/sh", "-c", `printf '%s\n' `+line).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(words)), "\n")
}

func TestSetupProgramNames(t *testing.T) {
	c := withoutBus(t)
	for name, unit := range map[string]string{
		"haproxy":                "haproxy.service",
		"haproxy.service":        "haproxy.service",
		"php8.2-fpm":             "php8.2-fpm.service",
		"ssh.socket":             "ssh.socket",
		"ssh.socket.service":     "ssh.socket.service",
		"none.service":           "none.service",
		"true":                   "true.service",
		"openvpn@office":         "openvpn@office.service",
		`proxy@a\x2db:80`:        `proxy@a\x2db:80.service`,
		strings.Repeat("x", 247): strings.Repeat("x", 247) + ".service",
	} {
		_, one, out := c.setUp("--interface", "lo", "--others", "10.9.0.12", "--program", name)
		if want := []configs.Tracked{{Unit: unit, AtOnce: true, MoveOnCrash: true}}; !reflect.DeepEqual(one.Track, want) {
			t.Errorf("%s: tracks %+v, want %+v", name, one.Track, want)
		}
		line := strings.Join(printed(t, out, false), " ")
		if _, two, _ := c.setUp(throughShell(t, line)...); !reflect.DeepEqual(one.Track, two.Track) || !strings.Contains(line, " --program ") {
			t.Errorf("%s: with %s, the next node tracks %+v", name, line, two.Track)
		}
	}
}

func TestSetupPassesProgramsOn(t *testing.T) {
	c := withoutBus(t)
	dir, one, out := c.setUp("--interface", "lo", "--others", "10.9.0.12", "--track", "{unit: a.service, at_once: true}", "--program", "haproxy",
		"--track", "{unit: b.service, at_once: true, on_crash: move}", "--program", "named", "--program", "haproxy.service")
	want := []configs.Tracked{
		{Unit: "haproxy.service", AtOnce: true, MoveOnCrash: true},
		{Unit: "named.service", AtOnce: true, MoveOnCrash: true},
		{Unit: "a.service", AtOnce: true},
		{Unit: "b.service", AtOnce: true, MoveOnCrash: true},
	}
	if !reflect.DeepEqual(one.Track, want) {
		t.Fatalf("first node: %+v", one.Track)
	}
	file := c.file(read(t, dir, "config.yaml") + "api: {socket: " + dir + "/none}\n")
	again, _, _ := c.run("", "members", "add", "--config", file)
	for _, text := range []string{out, again} {
		line := strings.Join(printed(t, text, false), " ")
		args := throughShell(t, line)
		if _, two, _ := c.setUp(args...); !reflect.DeepEqual(two.Track, want) || !strings.Contains(line, " --program haproxy --program named --track ") {
			t.Errorf("with %s, the next node tracks %+v", line, two.Track)
		}
		out, errOut, code := c.run("", append([]string{"setup", "--node", "w", "--config", dir + "/witness/config.yaml", "--witness"}, args...)...)
		if code != exitOK || errOut != "" || !strings.Contains(out, "--program is left out") || strings.Contains(read(t, dir, "witness/config.yaml"), "track") {
			t.Errorf("a witness: exit %d, %s%s", code, out, errOut)
		}
	}
}

func TestSetupProgramAgain(t *testing.T) {
	c := withoutBus(t)
	dir, _, _ := c.setUp("--interface", "lo", "--others", "none", "--track", "{unit: haproxy.service, at_once: true}")
	file := filepath.Join(dir, "config.yaml")
	if err := os.WriteFile(file, []byte(read(t, dir, "config.yaml")+"reconcile: {interval: 7s}\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		args string
		code int
		says string
	}{
		{"--program haproxy --keep", exitFailed, "on_crash: move"},
		{"--program haproxy --keep --force", exitChanges, "this director tracks {unit: haproxy.service, at_once: true, on_crash: move}\n"},
		{"--program haproxy.service --keep", exitOK, "no change"},
		{"--program haproxy --force", exitOK, "no change"},
		{"--program haproxy --force --keep=false", exitChanges, "- reconcile:"},
		{"--program haproxy", exitOK, "no change"},
		{"--program haproxy", exitOK, "warning: the check of haproxy.service will fail, because systemd does not "},
		{"--program haproxy", exitOK, "--track process=NAME"},
		{"--program none --force", exitChanges, "- track:"},
	} {
		args := "setup --node n1 --interface lo --others none --exit-code --config " + file + " " + step.args
		if out, errOut, code := c.run("", strings.Fields(args)...); code != step.code || !strings.Contains(out+errOut, step.says) {
			t.Errorf("%s: exit %d, want %d and %q:\n%s%s", step.args, code, step.code, step.says, out, errOut)
		}
	}
}

func TestSetupProgramAnswersTheQuestion(t *testing.T) {
	for _, name := range []string{"haproxy", "none"} {
		c := withoutBus(t)
		dir := t.TempDir()
		answers := []func() string{say("\n"), say("lo\n"), say("\n"), say("\n"), say("named\n")}
		screen, code := c.onTerminal(answers, "setup", "--node", "n1", "--config", filepath.Join(dir, "config.yaml"), "--program", name)
		if code != exitOK || strings.Count(screen, "]: ") != 4 || strings.Contains(read(t, dir, "config.yaml"), "track") != (name != "none") {
			t.Errorf("--program %s: exit %d\n%s", name, code, screen)
		}
	}
}

func TestSetupProgramMistakes(t *testing.T) {
	c := withoutBus(t)
	for _, tt := range []struct {
		args []string
		says string
	}{
		{[]string{""}, "--program: the name is empty; name a systemd unit, such as haproxy"},
		{[]string{"/usr/sbin/haproxy"}, `"/usr/sbin/haproxy" is a path; name a systemd unit`},
		{[]string{"haproxy,named"}, "repeat the flag"},
		{[]string{"process=haproxy"}, "give it to --track"},
		{[]string{"{exec: [/bin/check, sesame]}"}, "give it to --track"},
		{[]string{"--pair"}, `"--pair" is not the name of a program`},
		{[]string{".service"}, `".service" is not the name of a program`},
		{[]string{"ha*"}, `"ha*" is not the name of a program`},
		{[]string{"a\tb"}, `"a\tb" is not the name of a program`},
		{[]string{"openvpn@.service"}, "name its instance, as in openvpn@NAME"},
		{[]string{strings.Repeat("x", 248)}, "has 256 bytes, but systemd allows 255"},
		{[]string{"haproxy", "--program", "none"}, "none contradicts the other programs"},
		{[]string{"haproxy", "--track", "none"}, "--track none contradicts --program"},
	} {
		dir := t.TempDir()
		_, errOut, code := c.run("", append([]string{"setup", "--config", dir + "/config.yaml", "--interface", "lo", "--others", "none", "--program"}, tt.args...)...)
		if code != exitUsage || !strings.Contains(errOut, tt.says) || strings.Contains(errOut, "sesame") {
			t.Errorf("%q: exit %d, %s, want it to say %s", tt.args, code, errOut, tt.says)
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
			t.Errorf("%q: wrote %v, %v", tt.args, files, err)
		}
	}
	if _, errOut, code := c.run("", "setup", "--service-only", "--program", "haproxy"); code != exitUsage || !strings.Contains(errOut, "--program has no effect") {
		t.Errorf("with --service-only: exit %d, %s", code, errOut)
	}
}

// loadStates is a systemd that knows only the load state of each unit.
type loadStates map[string]string

func (loadStates) LoadUnit(name string) (dbus.ObjectPath, *dbus.Error) {
	return dbus.ObjectPath("/unit/" + strings.TrimSuffix(name, ".service")), nil
}

func (s loadStates) Get(call dbus.Message, iface, property string) (dbus.Variant, *dbus.Error) {
	if iface+"."+property != "org.freedesktop.systemd1.Unit.LoadState" {
		return dbus.Variant{}, &dbus.ErrMsgInvalidArg
	}
	path, _ := call.Headers[dbus.FieldPath].Value().(dbus.ObjectPath)
	return dbus.MakeVariant(cmp.Or(s[filepath.Base(string(path))], "not-found")), nil
}

// serve answers on a new bus, which takes the place of the system's.
func (s loadStates) serve(t *testing.T) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	daemon := exec.Command(testenv.Program(t, "dbus-daemon"), "--session", "--nofork", "--print-address", "--address=unix:dir="+t.TempDir())
	out, err := daemon.StdoutPipe()
	must(err)
	must(daemon.Start())
	t.Cleanup(func() { _ = daemon.Process.Kill(); _ = daemon.Wait() })
	address, err := bufio.NewReader(out).ReadString('\n')
	must(err)
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", strings.TrimSpace(address))
	conn, err := dbus.ConnectSystemBus()
	must(err)
	t.Cleanup(func() { conn.Close() })
	must(conn.Export(s, "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager"))
	must(conn.ExportSubtree(s, "/unit", "org.freedesktop.DBus.Properties"))
	_, err = conn.RequestName("org.freedesktop.systemd1", 0)
	must(err)
}

func TestSetupWarnsOfUnits(t *testing.T) {
	loadStates{"haproxy": "loaded", "named": "masked"}.serve(t)
	c := newCLI(t)
	for name, says := range map[string]string{
		"haproxy": "",
		"haprxy":  "the check of haprxy.service will fail, because this host's systemd does not know that unit",
		"named":   "systemd cannot load that unit (masked); see systemctl status named.service",
	} {
		dir := t.TempDir()
		_, errOut, code := c.run("", "setup", "--node", "n1", "--config", dir+"/config.yaml", "--interface", "lo", "--others", "none", "--program", name)
		if code != exitOK || !strings.Contains(errOut, says) || strings.Contains(errOut, "--track process=NAME") != (says != "") {
			t.Errorf("%s: exit %d, %q, want the warning %q", name, code, errOut, says)
		}
	}
}
