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
	_, rest, found := strings.Cut(messages, "\n  ipvs-ha import keepalived "+h.conf)
	if !found {
		h.t.Fatalf("no line for the second host in:\n%s", messages)
	}
	flags, _, _ := strings.Cut(rest, "\n")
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

func TestImportGuardsTheArgumentsOfScripts(t *testing.T) {
	const warning = "every local user can read"
	h := newPairHost(t, "51", "51\nnotify_master /bin/up")
	if _, messages := h.imports("--peer 127.0.0.2", exitOK, ""); strings.Contains(messages, warning) {
		t.Errorf("a warning without arguments:\n%s", messages)
	}

	h.edit("51", "51\nnotify_master \"/bin/up -pS3cret\"")
	_, messages := h.imports("--peer 127.0.0.2 --force", exitOK, warning)
	if _, difference, found := strings.Cut(messages, "differs (- now"); !found || strings.Contains(difference, "S3cret") {
		t.Errorf("want a difference without the password:\n%s", messages)
	}

	h.shell("chmod 644 " + h.conf) // a file that it includes may be private
	h.imports("--peer 127.0.0.2", exitOK, warning)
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
