package bundle

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Each secret begins with Pw, and is different from all others.
var planted = regexp.MustCompile(`Pw\w+`)

const config = `# PwComment
node: d1
cluster: {name: lb, address: 10.9.0.11, expect: 1, secret_file: DIR/secret}
vip: {interface: eth0, attach: {run: [/bin/attach, PwAttach], verify: [/bin/verify, --token=PwVerify]}}
track:
  - {http: "http://127.0.0.1/PwTrackPath?key=PwTrackQuery"}
  - {exec: [/bin/check, PwTrackExec]}
checks: {commands: {sql: [/bin/sql, -pPwCommand], joined: ["/bin/sql -u PwJoined"]}}
hooks:
  active: [/bin/hook, PwActive, active]
  standby: [[/bin/hook, PwFirst], [/bin/hook, 'Pw"Second']]
  servers: [{up: [/bin/hook, PwUp]}]
  fifos: [{path: /run/fifo, reader: [/bin/reader, PwReader], instances: [{name: VI_1, priority: 1}]}]
notify:
  - https://hooks.example.com/services/PwWebhook?x=PwQuery
  - {url: "https://PwUser:PwPassword@example.com/PwPath"}
  - {url_file: DIR/url}
mail: {to: [a@example.com], server: example.com, user: PwMailUser, password_file: DIR/password}
`

const table = `checks:
  web: {http: {path: "/PwCheckPath?k=PwCheckQuery", headers: {Authorization: Bearer PwBearer, timeout: PwHeader}, body: PwBody}}
  redis: {tcp: {send: "AUTH PwRedis\r\n", expect: PwExpect}}
  radius: {udp: {send: PwDatagram}}
  sql: {exec: {run: sql, args: [PwCheckArg]}}
services:
  - {service: "tcp://10.9.0.100:80", name: shop, delete_delay: 7m30s, comment: PwServiceComment, checks: [web], destinations: [{address: "10.9.0.21:80", comment: PwServerComment}]}
`

// A talkative agent quotes a text wherever it has free text.
type talkative struct {
	table ipvs.Table
	text  string
	err   error
}

func (a talkative) Status(context.Context) (api.Status, error) {
	return api.Status{Faults: []api.Fault{{Code: "hook", Message: a.text}}, Nodes: []api.NodeStatus{{Name: "d1", State: "active", Obstacles: []string{a.text}, Secrets: []string{"PwFingerprint"}}}}, a.err
}

func (a talkative) Members(context.Context) ([]api.Member, error) { return nil, a.err }

func (a talkative) Table(context.Context, bool) (api.TableView, error) {
	return api.TableView{Table: a.table}, a.err
}

func (a talkative) Events(context.Context, api.EventQuery) (api.Events, error) {
	return api.Events{Events: []api.Event{{Kind: "fault", Cause: a.text}}}, a.err
}

func (a talkative) History(context.Context) ([]api.Revision, error) {
	return []api.Revision{{Revision: 7, By: "ann", Message: "PwMessage"}}, a.err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// host writes the files of a node, and a journalctl that runs a shell command. It returns the path of the configuration.
func host(t *testing.T, config, journal string) string {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"config.yaml": strings.ReplaceAll(config, "DIR", dir), "secret": "PwClusterSecret\n", "password": "PwMailPassword\n",
		"url": "https://example.com/PwURLFile\n", "journalctl": "#!/bin/sh\n" + journal + "\n",
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700))
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return filepath.Join(dir, "config.yaml")
}

func unpacked(t *testing.T, s Sources) map[string]string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "report.tar.gz")
	must(t, Write(t.Context(), path, s))
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("the archive: %v, %v; want mode 0600", info, err)
	}
	if err := Write(t.Context(), path, s); !errors.Is(err, os.ErrExist) {
		t.Errorf("a second report to the same file: %v", err)
	}
	f, err := os.Open(path)
	must(t, err)
	defer f.Close()
	zipped, err := gzip.NewReader(f)
	must(t, err)
	files := map[string]string{}
	for archive := tar.NewReader(zipped); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return files
		}
		must(t, err)
		data, err := io.ReadAll(archive)
		must(t, err)
		name := filepath.Base(header.Name)
		files[name] = string(data)
		if found := planted.FindAllString(files[name], -1); found != nil {
			t.Errorf("%s has the secrets %q", name, found)
		}
		if len(data) > maxFile {
			t.Errorf("%s has %d bytes", name, len(data))
		}
	}
}

func TestNoSecretGetsOut(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	path := host(t, config, "cat "+log)
	cfg, err := configs.Load(path)
	must(t, err)
	doc, err := configs.ParseTable([]byte(table), "table")
	must(t, err)
	agent := talkative{}
	agent.table, err = doc.Table()
	must(t, err)
	lines := []string{
		"the hook failed: PwActive", "Post https://hooks.example.com/services/PwWebhook?x=PwQuery: refused", "PwUser PwPassword PwMailUser",
		"PwClusterSecret PwMailPassword /PwURLFile PwBearer PwRedis PwBody PwCheckArg PwVerify",
		// of earlier configurations
		"iha1_PwToken", `Post "https://PwOld:PwOlder@old.example.com/PwOldPath": refused`, `output="login PwOutput failed"`,
		fmt.Sprintf("commands=%q", configs.CommandName([]string{"/bin/old", "PwOldArgument"})),
		`command "/bin/old","PwTracked" fails`, `cause="command \"/bin/old\",\"PwLogged\" fails"`,
		// reasons: of the history, and of operations that only the journal still has
		"undid PwMessage", "released the lease: ann asked for it: PwTransfer", `event=drained cause="ann drained d1: PwDrain"`,
	}
	for name := range cfg.Commands() {
		lines = append(lines, fmt.Sprintf("%s\n%q", name, name))
	}
	agent.text = strings.Join(lines, "\n") + "\n"
	must(t, os.WriteFile(log, []byte(agent.text), 0o600))

	files := unpacked(t, Sources{Version: "v9", Findings: []api.Fault{{Message: agent.text}}, Config: path, Agent: agent})
	for name, wanted := range map[string][]string{
		"version.txt": {"v9"}, "findings.json": {"the hook failed"}, "config.json": {"10.9.0.11", "/bin/hook", "eth0"},
		"table.json": {"shop", `"delete_delay": "450s"`, "10.9.0.21:80", "Authorization"}, "status.json": {`"state": "active"`}, "events.json": {"the hook failed"},
		"history.json": {"ann"}, "kernel.txt": {"/proc/version"}, "log.txt": {"https://hooks.example.com: refused"},
	} {
		for _, want := range wanted {
			if !strings.Contains(files[name], want) {
				t.Errorf("%s lacks %q:\n%s", name, want, files[name])
			}
		}
		if strings.HasSuffix(name, ".json") && !json.Valid([]byte(files[name])) {
			t.Errorf("%s is not JSON", name)
		}
	}
}

func TestNoneIsNoSecret(t *testing.T) {
	path := host(t, "cluster: {name: lb, address: 10.9.0.11, expect: 1, secret_file: none}\n", "echo none of the servers answers")
	files := unpacked(t, Sources{Config: path, Agent: talkative{}})
	if !strings.Contains(files["log.txt"], "none of the servers") {
		t.Errorf("the log is %q", files["log.txt"])
	}
}

func TestBrokenNode(t *testing.T) {
	for name, c := range map[string]struct{ config, missing string }{
		"unknown key":                          {config + "password: PwMisplaced\n", "status.json: no agent"},
		"secret in place of its file":          {"cluster: {secret_file: PwActive}\nmail: {password_file: PwMisplaced}\n", "status.json: no agent"},
		"secret in place of a mapping or list": {"mail: PwActive\ntrack: [{exec: [/bin/x, [PwMisplaced]]}]\nnode: [PwNode]\n", "status.json: no agent"},
		"no YAML":                              {"notify: [PwBroken\n", "log.txt: left out"},
	} {
		t.Run(name, func(t *testing.T) {
			path := host(t, c.config, "echo PwActive PwMisplaced; yes "+strings.Repeat("endless", 500))
			files := unpacked(t, Sources{Config: path, Agent: talkative{err: errors.New("no agent")}})
			if !strings.Contains(files["missing.txt"], c.missing) {
				t.Errorf("missing.txt lacks %q:\n%s", c.missing, files["missing.txt"])
			}
		})
	}
}

func TestSecretFilesOfARefusedConfiguration(t *testing.T) {
	respelled := strings.NewReplacer(", secret_file: DIR/secret}", "}\ncluster.secret_file: DIR/secret", "password_file", "Password_File").Replace(config)
	path := host(t, respelled+"unknown: true\n", "echo login with PwClusterSecret PwMailPassword /PwURLFile")
	files := unpacked(t, Sources{Config: path, Agent: talkative{}})
	if !strings.Contains(files["log.txt"], "login with") || !strings.Contains(files["config.json"], filepath.Dir(path)+"/secret") {
		t.Errorf("the report lacks the log, or the path of the secret:\n%s\n%s", files["log.txt"], files["config.json"])
	}
}
