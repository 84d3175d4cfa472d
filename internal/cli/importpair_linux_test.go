package cli

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

// multicastPair is on lo, so that this host is 127.0.0.1 and its peer 127.0.0.2.
const multicastPair = `vrrp_instance VI_1 {
    interface lo
    virtual_router_id 51
    virtual_ipaddress {
        10.9.0.100
    }
}
`

// A pairHost is a directory that stands for one host.
type pairHost struct {
	t         *testing.T
	dir, conf string
}

// newPairHost returns a host whose file is multicastPair, with each old text of replacements replaced by the next.
func newPairHost(t *testing.T, replacements ...string) pairHost {
	h := pairHost{t, t.TempDir(), filepath.Join(t.TempDir(), "keepalived.conf")}
	h.edit(replacements...)
	return h
}

func (h pairHost) edit(replacements ...string) {
	h.t.Helper()
	if err := os.WriteFile(h.conf, []byte(strings.NewReplacer(replacements...).Replace(multicastPair)), 0o600); err != nil {
		h.t.Fatal(err)
	}
}

func (h pairHost) file() string { return filepath.Join(h.dir, "config.yaml") }

// imports imports the host's file, and checks the exit status and a part of standard error.
func (h pairHost) imports(flags string, status int, says string) (table, messages string) {
	h.t.Helper()
	var out, errOut bytes.Buffer
	args := append([]string{"import", "keepalived", h.conf, "--node", "n1", "--config-file", h.file()}, strings.Fields(flags)...)
	if code := run(h.t.Context(), unlinked, args, nil, &out, &errOut); code != status || !strings.Contains(errOut.String(), says) {
		h.t.Errorf("%s: exit status %d, want %d and %q:\n%s", flags, code, status, says, &errOut)
	}
	return out.String(), errOut.String()
}

func (h pairHost) config() configs.Config {
	h.t.Helper()
	cfg, err := configs.Load(h.file())
	if err != nil {
		h.t.Fatal(err)
	}
	return cfg
}

// secondFlags returns the flags of the printed line, with the addresses exchanged so that this host is the second.
func (h pairHost) secondFlags(messages string) string {
	h.t.Helper()
	line := regexp.MustCompile(`(?m)^  .* \| ipvs-ha import keepalived .*`).FindString(messages)
	_, flags, found := strings.Cut(line, h.conf)
	if !found {
		h.t.Fatalf("no line for the second host in:\n%s", messages)
	}

	piped := filepath.Join(filepath.Dir(h.conf), "piped")
	if err := os.Rename(pipedFile(h.t, line), piped); err != nil {
		h.t.Fatal(err)
	}
	flags = strings.Replace(flags, "--secret-file -", "--secret-file "+piped, 1)
	return strings.Replace(flags, "127.0.0.1,127.0.0.2", "127.0.0.2,127.0.0.1", 1)
}

func (h pairHost) shell(line string) {
	h.t.Helper()
	if out, err := exec.Command("sh", "-ec", line).CombinedOutput(); err != nil {
		h.t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

func TestImportOfAPair(t *testing.T) {
	first := newPairHost(t, "51", "51\npreempt_delay 40")
	table, messages := first.imports("--peer 127.0.0.2", exitOK, "wrote "+first.file())
	if plain, _, _ := runImport(t, first.conf); table != plain {
		t.Errorf("standard output is\n%swant only the table\n%s", table, plain)
	}
	secret := strings.TrimSpace(read(t, first.dir, "secret"))
	if strings.Count(messages, secret) != 1 || strings.Contains(messages, "checker") {
		t.Errorf("want the secret once, and no checker:\n%s", messages)
	}
	one := first.config().Cluster
	if one.Name != "lb51" || !one.Pair || !one.ChangesAlone || one.Failback != 40*time.Second || one.SecretFile != first.dir+"/secret" {
		t.Errorf("the first host has %+v", one)
	}
	if again, more := first.imports("--peer 127.0.0.2", exitOK, "no change"); again != table || first.secondFlags(more) != first.secondFlags(messages) {
		t.Errorf("the second run prints another table or line:\n%s%s", again, more)
	}

	second := newPairHost(t, "51", "52\ntrack_script {\nok\n}", "vrrp_instance", "vrrp_script ok {\nscript /bin/ok\n}\nvrrp_instance")
	table, more := second.imports(first.secondFlags(messages), exitOK, "ipvs-ha checker --config")
	if table != "" || strings.Contains(more, secret) {
		t.Errorf("the second host prints a table or the secret:\n%s%s", table, more)
	}
	two := second.config()
	if two.Cluster.Name != one.Name || !two.Cluster.ChangesAlone || len(two.Track) != 1 || read(t, second.dir, "secret") != secret+"\n" {
		t.Errorf("the second host has another secret, or %+v", two)
	}
	second.imports(first.secondFlags(messages), exitOK, "no change")
}

func TestImportOfAPairReplacesOnlyWithForce(t *testing.T) {
	h := newPairHost(t)
	h.imports("--peer 127.0.0.2", exitOK, "")
	config, secret := read(t, h.dir, "config.yaml"), read(t, h.dir, "secret")

	table, messages := h.imports("--peer 127.0.0.3", exitFailed, "add --force")
	if read(t, h.dir, "config.yaml") != config || !strings.Contains(table, "10.9.0.100") || strings.Contains(messages, "--secret") {
		t.Errorf("the refusal has changed the file, lost the table or printed the line:\n%s%s", table, messages)
	}
	h.imports("--peer 127.0.0.3 --force", exitOK, "On 127.0.0.3, run")
	if h.config().Cluster.Join[1] != "127.0.0.3" || read(t, h.dir, "secret") != secret {
		t.Errorf("--force has replaced the secret, or not the peer: %v", h.config().Cluster.Join)
	}
}

func TestImportedHooksWaitForThePrintedLine(t *testing.T) {
	h := newPairHost(t, "51", "51\nnotify_master /bin/up")
	_, messages := h.imports("--peer 127.0.0.2", exitOK, "ipvs-ha checker --config")
	hooks := func() int { return len(h.config().Hooks.Commands()) }
	if hooks() != 0 {
		t.Error("the hooks would run beside keepalived")
	}
	h.edit("51", "51\nnotify_master /bin/other")
	h.imports("--peer 127.0.0.2", exitFailed, "/bin/other")
	h.imports("--peer 127.0.0.2 --force", exitOK, "switched off")

	h.shell(regexp.MustCompile(`sed -i [^&]*`).FindString(messages))
	h.imports("--peer 127.0.0.2", exitOK, "no change")
	h.imports("--peer 127.0.0.3 --force", exitOK, "wrote")
	if hooks() != 1 {
		t.Errorf("the hooks are off after the takeover:\n%s", read(t, h.dir, "config.yaml"))
	}
}

func TestImportKeepsEditedHooksOn(t *testing.T) {
	for _, hooks := range []string{"hooks: # mine\n  active: [/bin/old]\n", "hooks: {active: [/bin/old]}\n"} {
		h := newPairHost(t, "51", "51\nnotify_master /bin/up")
		if err := os.WriteFile(h.file(), []byte(hooks), 0o600); err != nil {
			t.Fatal(err)
		}

		h.imports("--peer 127.0.0.2 --force", exitOK, "The hooks are switched on")
		if len(h.config().Hooks.Commands()) != 1 {
			t.Errorf("the import has switched off %q", hooks)
		}
	}
}

func TestImportIsAsPrivateAsItsFiles(t *testing.T) {
	// The directories of t.TempDir may be private.
	dir, err := os.MkdirTemp("/tmp", "import")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	h := pairHost{t, t.TempDir(), dir + "/keepalived.conf"}
	h.edit("51", "51\ninclude "+dir+"/more/hooks.conf")

	for closed, want := range map[string]os.FileMode{"": 0o644, "keepalived.conf": 0o600, "more/hooks.conf": 0o600, "more": 0o600, "more/up": 0o600} {
		h.shell("cd " + dir + `; mkdir -p more; echo true >more/up; echo "notify_master \"$PWD/more/up -pS3cret\"" >more/hooks.conf; chmod -R a+rX .`)
		h.shell("echo '# mine' >" + h.file() + "; chmod 644 " + h.file())
		if closed != "" {
			h.shell("chmod o= " + dir + "/" + closed)
		}

		_, messages := h.imports("--peer 127.0.0.2 --force", exitOK, "")
		if _, difference, found := strings.Cut(messages, "differs (- now"); !found || strings.Contains(difference, "S3cret") {
			t.Errorf("want a difference without the password:\n%s", messages)
		}
		if mode := modeOf(t, h.file()); mode&^0o040 != want&^0o040 || !strings.HasPrefix(read(t, h.dir, "config.yaml"), "# mine\n") {
			t.Errorf("with a private %q, the configuration has the mode %v, or has lost its comment", closed, mode)
		}
		for _, flags := range []string{"", "--config"} {
			if mode := redirected(t, strings.Fields("import keepalived "+h.conf+" "+flags)...); mode != want {
				t.Errorf("with a private %q, the output for %q has the mode %v", closed, flags, mode)
			}
		}
	}
}

func TestImportClosesAnEarlierPublicFile(t *testing.T) {
	h := newPairHost(t)
	h.imports("--peer 127.0.0.2", exitOK, "")
	h.shell("chmod 644 " + h.file())
	if h.imports("--peer 127.0.0.2", exitOK, "wrote"); modeOf(t, h.file())&0o007 != 0 {
		t.Errorf("the configuration has the mode %v", modeOf(t, h.file()))
	}
}

func TestImportWithASecretFile(t *testing.T) {
	secret := strings.Repeat("s", 43)
	file := newCLI(t).file(secret + "\n")
	first, second, old := newPairHost(t), newPairHost(t), newPairHost(t)
	_, messages := first.imports("--peer 127.0.0.2 --secret-file "+file, exitOK, " --secret-file "+file+"\n")
	_, more := second.imports("--join 127.0.0.2,127.0.0.1 --cluster lb51 --secret-file "+file, exitOK, "")
	old.imports("--join 127.0.0.2,127.0.0.1 --cluster lb51 --secret "+secret, exitOK, "")

	if strings.Contains(messages+more, secret) {
		t.Errorf("the secret is printed:\n%s%s", messages, more)
	}
	for _, h := range []pairHost{first, second, old} {
		if read(t, h.dir, "secret") != secret+"\n" {
			t.Error("a host has another secret")
		}
	}
}

func TestImportKeepsTheOperatorsKeys(t *testing.T) {
	withScripts := func(more string, names ...string) []string {
		var scripts string
		for _, name := range names {
			scripts += "vrrp_script " + name + " {\nscript /bin/" + name + "\n}\n"
		}
		return []string{"vrrp_instance", scripts + "vrrp_instance", "51", "51\n" + more + "\ntrack_script {\n" + strings.Join(names, "\n") + "\n}"}
	}
	h := newPairHost(t, withScripts("notify_master /bin/up\nnotify_stop /bin/stop", "edited", "dropped")...)
	h.imports("--peer 127.0.0.2 --cluster web", exitOK, "")
	edit(t, h.file(), "api: {metrics: '127.0.0.1:7403'} # mine\n",
		"[/bin/edited]", "[/bin/edited], primary: true", "track:\n", "track:\n  - {process: added}\n",
		"allow: [", "fence: nft, allow: [10.8.0.0/24, ", "#later hooks:\n", "#later hooks:\n#later   fault: [/bin/added]\n")
	edited := read(t, h.dir, "config.yaml")
	h.imports("--peer 127.0.0.2", exitOK, "no change")

	h.edit(withScripts("notify_master /bin/other", "edited", "new")...)
	h.imports("--peer 127.0.0.2 --force", exitOK, "saved the former file as "+h.file()+".saved-1")
	text := read(t, h.dir, "config.yaml")
	for part, want := range map[string]int{
		"web": 1, "7403'} # mine": 1, "/bin/edited": 1, "primary: true": 1, "process: added": 1, "fence: nft": 1, "10.8.0.0/24": 1, "#later   fault: [/bin/added]": 1,
		"/bin/new": 1, "/bin/other": 1, "/bin/dropped": 0, "/bin/up": 0, "/bin/stop": 0, "checksums": 1,
	} {
		if strings.Count(text, part) != want {
			t.Errorf("want %q %d times in:\n%s", part, want, text)
		}
	}
	if len(h.config().Hooks.Commands()) > 0 || read(t, h.dir, "config.yaml.saved-1") != edited {
		t.Error("the hooks do not wait, or the copy differs")
	}

	newCLI(t).must("", "setup", "--config", h.file(), "--peer", "127.0.0.3", "--force")
	if now := read(t, h.dir, "config.yaml"); now != strings.Replace(text, "127.0.0.2", "127.0.0.3", 1) {
		t.Errorf("setup has changed more than the peer:\n%s", now)
	}
}

func TestImportPrefersTheNodeByItsName(t *testing.T) {
	newPairHost(t).imports("--peer 127.0.0.2 --node first", exitOK, "ipvs-ha prefer first ")
}

func TestNotesKeepCommandsOnOneLine(t *testing.T) {
	h := newPairHost(t, "51", "51\nlvs_sync_daemon_interface lo", "vrrp_instance", "virtual_server 10.9.0.100 80 {\nreal_server 10.9.0.21 80 {\n}\n}\nvrrp_instance")
	const command = " ipvsadm --stop-daemon master; ipvsadm --start-daemon master --mcast-interface lo --syncid 51\n"
	if _, notes, _ := runImport(t, h.conf); !strings.Contains(notes, command) {
		t.Errorf("no line ends with %q:\n%s", command, notes)
	}
}

func TestGuideAddsFailbackToAnImportedPair(t *testing.T) {
	h := newPairHost(t)
	h.imports("--peer 127.0.0.2", exitOK, "")
	line := regexp.MustCompile(`sed -i '.*failback.*' `).FindString(read(t, "../../docs", "groups.md"))
	h.shell(line + h.file())
	if h.config().Cluster.Failback == 0 {
		t.Errorf("%q has no effect", line)
	}
}

func TestLineForTheSecondHostNamesItsIDAndNetworks(t *testing.T) {
	h := newPairHost(t, "51", "51\n@a priority 101\n@b priority 99")
	_, messages := h.imports("--peer 127.0.0.2 --config-id a", exitOK, " --config-id b ")
	second := newPairHost(t, "51", "51\n@a priority 101\n@b priority 99")
	second.imports(h.secondFlags(messages), exitOK, "priority 99")

	flags := regexp.MustCompile(`--table-checksum \w+`).ReplaceAllString(h.secondFlags(messages), "--force --network 10.9.0.100 --network in=10.9.0.100")
	if second.imports(flags, exitOK, "wrote"); second.config().VIP.Networks["in"] != "lo" {
		t.Errorf("the second host has %+v", second.config().VIP)
	}
}

func TestImportOfAPairRefusesMistakes(t *testing.T) {
	first := newPairHost(t)
	_, messages := first.imports("--peer 127.0.0.2", exitOK, "")
	line := first.secondFlags(messages)
	for _, tt := range []struct {
		flags, old, new string
		status          int
		says            string
	}{
		{flags: "", status: exitUsage, says: "no effect without --peer"},
		{flags: "--peer=", status: exitUsage, says: "needs the address"},
		{flags: "--peer lb2", status: exitUsage, says: "needs the address"},
		{flags: "--peer 127.0.0.1", status: exitUsage, says: "is this host"},
		{flags: "--peer 127.0.0.2 --config", status: exitUsage, says: "--config-file"},
		{flags: "--peer 127.0.0.2 -o json", status: exitUsage, says: "another format"},
		{flags: "--peer 127.0.0.2 --secret x", status: exitUsage, says: "belongs to the line with --join"},
		{flags: "--peer 127.0.0.2" + line, status: exitUsage, says: "--peer is for the first host"},
		{flags: line + " --network x", status: exitUsage, says: "neither NAME=VIP"},
		{flags: line[:strings.Index(line, " --secret")], status: exitUsage, says: "copy the whole line"},
		{flags: line[:len(line)-1], status: exitFailed, says: "secret"},
		{flags: line + " --secret x", status: exitUsage, says: "mutually exclusive"},
		{flags: "--peer 127.0.0.2 --secret-file=", status: exitUsage, says: "is empty"},
		{flags: strings.Replace(line, "127.0.0.2,127.0.0.1", "127.0.0.1,127.0.0.2", 1), status: exitUsage, says: "is for the host 127.0.0.2"},
		{line, "10.9.0.100", "10.9.0.101", exitFailed, "other VIPs"},
		{line, "interface lo", "interface missing0", exitFailed, `no interface "missing0"`},
		{"--peer 127.0.0.2", multicastPair, "virtual_server 10.9.0.100 80 {\n}\n", exitFailed, "no vrrp_instance"},
		{"--peer 127.0.0.2", "vrrp_instance", "include /missing/file\nvrrp_instance", exitFailed, "Nothing was written"},
	} {
		h := newPairHost(t, tt.old, tt.new)
		table, _ := h.imports(tt.flags, tt.status, tt.says)
		if files, err := os.ReadDir(h.dir); err != nil || len(files) > 0 || table != "" {
			t.Errorf("%s: the refusal has left %v, %v, and printed %q", tt.says, files, err, table)
		}
	}
}
