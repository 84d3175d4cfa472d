package repository_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
)

// A scriptHost is a directory in which the scripts of the packages find their files, and imitations of their programs.
// TestPackageWithRealTools runs them with dpkg and systemd.
type scriptHost struct {
	t    *testing.T
	root string
}

// Only calls that change something are written to the file calls. Each running unit is a file.
var imitations = map[string]string{
	"systemctl": `[ "$1" != --quiet ] || shift
action=$1; shift
case $action in
is-active) [ -e "$ROOT/$1" ] && [ ! -s "$ROOT/$1" ] || { cat "$ROOT/$1" 2>/dev/null; exit 3; } ;;
start | restart) echo "$action $*" >>"$ROOT/calls"; : >"$ROOT/$1" ;;
reset-failed) echo "$action" >>"$ROOT/calls"; exit 1 ;; # as for a unit that is not loaded
stop) [ ! -e "$ROOT/unstoppable" ] || exit 1; echo stop >>"$ROOT/calls"; cd "$ROOT" && rm -f "$@" ;;
esac`,
	"deb-systemd-invoke": `[ -e "$ROOT/usr/sbin/policy-rc.d" ] || systemctl "$@"`,
	"ipvs-ha":            `echo "$1" >>"$ROOT/calls"; [ "$1" != turn ] || { shift 4; "$@"; }`,
	"deb-systemd-helper": "",
	"systemd-sysusers":   "",
	"modprobe":           `echo modprobe >>"$ROOT/calls"`,
}

func newScriptHost(t *testing.T, running ...string) scriptHost {
	h := scriptHost{t, t.TempDir()}
	for name, body := range imitations {
		h.write("usr/bin/"+name, "#!/bin/sh\n"+body+"\n")
	}
	for _, file := range append(running, "etc/ipvs-ha/config.yaml", "run/systemd/system/x") {
		h.write(file, "")
	}
	return h
}

func (h scriptHost) write(file, text string) {
	h.t.Helper()
	file = filepath.Join(h.root, file)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		h.t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o755); err != nil {
		h.t.Fatal(err)
	}
}

var absolutePath = regexp.MustCompile(`([>\s])(/(?:etc|run|usr|var)/)`)

// run fails the test unless the script makes exactly these calls, and prints says, or nothing if that is empty.
func (h scriptHost) run(command, calls, says string) {
	h.t.Helper()
	words := strings.Fields(command)
	script, err := os.ReadFile("packaging/" + words[0])
	if err != nil {
		h.t.Fatal(err)
	}
	h.write("calls", "")
	cmd := exec.Command("sh", append([]string{"-c", absolutePath.ReplaceAllString(string(script), `$1"$$ROOT"$2`)}, words...)...)
	cmd.Env = []string{"ROOT=" + h.root, "PATH=" + h.root + "/usr/bin:/usr/bin:/bin"}
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), says) || says == "" && len(out) > 0 {
		h.t.Errorf("%s: error %v, output %q, want %q", command, err, out, says)
	}
	log, _ := os.ReadFile(h.root + "/calls")
	if got := strings.ReplaceAll(strings.TrimSpace(string(log)), "\n", ", "); got != calls {
		h.t.Errorf("%s calls %q, want %q", command, got, calls)
	}
}

func TestPackageScripts(t *testing.T) {
	const agent, checker = "ipvs-ha.service", "ipvs-ha-checker.service"
	const loads = "setup, modprobe" // the options come first
	forbid := func(h scriptHost) { h.write("usr/sbin/policy-rc.d", "#!/bin/sh\nexit 101\n") }
	for name, steps := range map[string]func(*testing.T){
		"upgrade": func(t *testing.T) {
			h := newScriptHost(t, agent, checker)
			h.run("deb/prerm upgrade 2", "", "")
			h.run("deb/postinst configure 1", loads+", restart "+checker+", turn, restart "+agent, "")
		},
		"downgrade": func(t *testing.T) {
			const unit, line = "usr/lib/systemd/system/" + checker, "SupplementaryGroups=ipvs-ha-config\n"
			for _, script := range []string{"deb/postrm upgrade 1", "rpm/postun 1"} {
				for installed, want := range map[string]string{line: "", "DynamicUser=yes\n": "[Service]\n" + line} {
					h := newScriptHost(t)
					h.write(unit, installed)
					h.run(script, "", "")
					if dropIn, _ := os.ReadFile(h.root + "/etc/systemd/system/" + checker + ".d/config-group.conf"); string(dropIn) != want {
						t.Errorf("%s beside a unit with %q writes %q", script, installed, dropIn)
					}
				}
			}
		},
		"options of the module": func(t *testing.T) {
			unit, err := configs.SystemFiles.ReadFile(agent)
			if err != nil {
				t.Fatal(err)
			}

			for _, c := range []struct {
				script, unit, calls string
				stay                bool
			}{
				{"deb/postrm upgrade 2", string(unit), "", true},
				{"rpm/postun 1", string(unit), "", true},
				{"deb/postrm upgrade 0", "ExecStart=/usr/bin/ipvs-ha agent\n", "", false},
				{"rpm/postun 1", "ExecStart=/usr/bin/ipvs-ha agent\n", "", false},
				{"deb/postrm remove", "", "reset-failed", false},
				{"rpm/postun 0", "", "reset-failed", false},
			} {
				h := newScriptHost(t)
				h.write(nodefiles.ModuleOptions, "")
				if c.unit != "" {
					h.write("usr/lib/systemd/system/"+agent, c.unit)
				}

				h.run(c.script, c.calls, "")
				if _, err := os.Stat(h.root + nodefiles.ModuleOptions); (err == nil) != c.stay {
					t.Errorf("after %s beside a unit of %d bytes: %v", c.script, len(c.unit), err)
				}
			}
		},
		"removal and installation": func(t *testing.T) {
			h := newScriptHost(t, agent, checker)
			h.run("deb/prerm remove", "stop, release", "")
			h.run("deb/postrm remove", "reset-failed", "")
			h.run("deb/postinst configure 1", loads+", start "+checker+", start "+agent, "")

			// The administrator stops both.
			h.run("rpm/preun 0", "stop, release", "")
			h.run("deb/postinst configure 1", loads, "does not run")
		},
		"removal of a stopped agent": func(t *testing.T) {
			h := newScriptHost(t)
			h.run("deb/prerm remove", "stop, release", "")
			h.run("deb/postinst configure 1", loads, "systemctl start ipvs-ha")
			h.run("rpm/post 1", loads, "systemctl enable --now ipvs-ha")
		},
		"removal of a failed agent": func(t *testing.T) {
			h := newScriptHost(t)
			h.run("deb/postrm upgrade 2", "", "")
			h.run("deb/postrm purge", "reset-failed", "")
			h.run("rpm/postun 0", "reset-failed", "")
		},
		"removal that is aborted": func(t *testing.T) {
			h := newScriptHost(t, agent)
			h.run("deb/prerm remove", "stop, release", "")
			h.run("deb/postinst abort-remove", loads+", start "+agent, "")
		},
		"policy against a restart": func(t *testing.T) {
			h := newScriptHost(t, agent, checker)
			forbid(h)
			h.run("deb/postinst configure 1", loads, "The old version of the agent still runs")
		},
		"policy against a stop": func(t *testing.T) {
			h := newScriptHost(t, agent)
			forbid(h)
			h.run("deb/prerm remove", "", "was not stopped")
			h.write(agent, "activating")
			h.run("deb/prerm remove", "", "was not stopped")
		},
		"policy against a start": func(t *testing.T) {
			h := newScriptHost(t, agent)
			h.run("deb/prerm remove", "stop, release", "")
			forbid(h)
			h.run("deb/postinst configure 1", loads, "does not run")
		},
		"stop that fails": func(t *testing.T) {
			h := newScriptHost(t, agent)
			h.write("unstoppable", "")
			h.run("rpm/preun 0", "", "was not stopped")
			h.write(agent, "activating")
			h.run("rpm/preun 0", "", "was not stopped")
		},
	} {
		t.Run(name, steps)
	}
}
