//go:build record

package compat_test

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestRecordDataDirs lets the binary of a release write two data directories: one with the table in its log, and one with
// the table in a snapshot. It also makes a backup of each.
func TestRecordDataDirs(t *testing.T) {
	if compat.Recording() == "" || os.Getenv("IPVS_HA_NATIVE") == "" {
		t.Fatal("this test changes the network; run it with internal/test/compat/record")
	}
	for _, name := range []string{"log", "snapshot"} {
		t.Run(name, func(t *testing.T) {
			addInterface(t)
			r := recorder{node: newNode(t), contents: contents{Answers: map[string]any{}}}
			r.cfg = configs.Dev(filepath.Join(r.dir, "ipvs-ha-dev"))
			starts := r.takeVIP()
			kill := r.agent("--dev") // which records its services even if this host has no ip_vs
			r.fill(name == "snapshot")

			path := filepath.Join(compat.Recording(), name)
			must(t, os.WriteFile(path+".backup", r.ok("GET /v1/backup"), 0o644))
			kill()

			// The second agent tracks no program, and so has emptied this file.
			must(t, os.WriteFile(filepath.Join(r.cfg.DataDir, "starts.json"), starts, 0o600))
			r.store(path)
		})
	}
}

// addInterface creates eth0 for one test. A killed agent leaves its VIP there, which would hold up the next.
func addInterface(t *testing.T) {
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader("link add eth0 type veth peer name peer0\naddress add 192.0.2.11/24 dev eth0\nlink set eth0 up\nlink set peer0 up\n")
	must(t, ip.Run())
	t.Cleanup(func() { must(t, exec.Command("ip", "link", "delete", "eth0").Run()) })
}

type recorder struct {
	*node
	contents
}

func (r *recorder) agent(args ...string) (kill func()) {
	cmd := exec.Command(os.Getenv("IPVS_HA_BIN"), append([]string{"agent", "--log-level=warn"}, args...)...)
	cmd.Env = []string{"TMPDIR=" + r.dir}
	kill = background(r.t, cmd)
	r.await("GET /v1/table", "services")
	return kill
}

// awaitFile returns a file of the data directory, once it contains text.
func (r *recorder) awaitFile(name, text string) (data []byte) {
	await(r.t, text+" in "+name, func() (err error) {
		if data, err = os.ReadFile(filepath.Join(r.cfg.DataDir, name)); !bytes.Contains(data, []byte(text)) {
			return fmt.Errorf("%q, %v", data, err)
		}
		return nil
	})
	return data
}

// takeVIP founds the cluster, and does what --dev cannot do: it takes a VIP as a primary, fails to start a program, and creates a
// token. It returns the file that remembers the failed start, and the pass of a required check.
func (r *recorder) takeVIP() (starts []byte) {
	r.listen()
	must(r.t, os.MkdirAll(r.cfg.DataDir, 0o700))
	config := r.file("config.yaml", fmt.Sprintf(
		`{node: dev, data_dir: %q, vip: {interface: eth0}, api: {socket: %q, listen: %q}, cluster: {name: dev, address: %s, expect: 1, secret_file: %q},
		track: [{file: /, primary: true}, {process: never-started, owner_only: true}, {file: /, required: true}], hooks: {active: [/bin/true]}, checks: {socket: %q}}`,
		r.cfg.DataDir, r.cfg.API.Socket, r.cfg.API.Listen, r.cfg.Cluster.Address, r.cfg.Cluster.SecretFile, r.cfg.Checks.Socket))
	defer background(r.t, exec.Command(os.Getenv("IPVS_HA_BIN"), "checker", "--config", config))() // it runs the hook
	await(r.t, "the checker", func() error { _, err := os.Stat(r.cfg.Checks.Socket); return err })
	defer r.agent("--config", config)()

	r.ok(`PUT /v1/table?wait=none {"sync": {"enabled": false}, "vips": [{"address": "192.0.2.100"}], "services": []}`)
	r.awaitFile("vips", "192.0.2.100")
	r.awaitFile("primaries.json", "deposed")
	must(r.t, json.Unmarshal(r.ok(`POST /v1/tokens {"name": "ci", "role": "operator", "only": ["192.0.2.0/24"]}`), &r.contents))
	r.awaitFile("starts.json", "passed")
	return r.awaitFile("starts.json", "failed_in")
}

// newestChecks are entries for a mapping of checks that need the levels 11 and 12.
const newestChecks = `"names": {"dns": {"name": "example.org", "type": "A", "require_answer": true, "expect": "192.0.2.80"}},
	"load": {"exec": {"run": "load", "absolute_weight": true}}`

const storedTable = `PUT /v1/table {"sync": {"id": 7}, "timeouts": {"tcp": "15m"}, "services": [
	{"service": "tcp://192.0.2.100:80", "name": "web", "scheduler": "wrr", "persistence": {"timeout": "5m"}, "destinations": [
		{"address": "127.77.0.1:9", "forward": "masq", "weight": 3, "upper": 20, "lower": 10},
		{"address": "192.0.2.22:80", "forward": "tunnel", "tunnel": {"type": "gue", "port": 6080}}]},
	{"service": "udp://[2001:db8::100]:53", "vip": false, "flags": ["one-packet"], "destinations": [{"address": "[2001:db8::21]:53"}]},
	{"service": "fwmark://7", "comment": "marked"},
	{"service": "fwmark://8"}]}`

// extend uses what needs level 4.
func (r *recorder) extend() {
	r.ok(`POST /v1/changes {"changes": [
		{"op": "set-sync", "sync": {"id": 7, "transport": "cluster", "prompt": false}},
		{"op": "set-groups", "groups": {"edge": {"vips": ["198.51.100.6"], "everywhere": true, "serve": "one", "fallback": "none"}}},
		{"op": "set-vips", "vips": [{"address": "192.0.2.101/24", "label": "eth0:web",
			"routes": [{"to": "default", "via": "192.0.2.1", "table": 100}], "rules": [{"from": "192.0.2.101", "table": 100}]}]},
		{"op": "set-checks", "checks": {"web": {"http": {"path": "/healthz"}, "interval": "200ms", "fall": 1},
			"rpc": {"grpc": {"host": "example.org"}, "source": "inside"}}}]}`)
	r.ok("POST /v1/restore " + string(r.ok("GET /v1/backup")))
}

// translate uses what needs level 6. It deletes the first port list, so that the other's mark is not the first one.
func (r *recorder) translate() {
	r.Mark = ipvs.FirstListMark + 1
	r.ok(`POST /v1/changes {"changes": [{"op": "add-service", "key": "tcp://192.0.2.102:80,443", "service": {"service": "tcp://192.0.2.102:80,443"}}]}`)
	r.ok(`POST /v1/changes {"changes": [
		{"op": "add-service", "key": "tcp://192.0.2.101:81", "service": {"service": "tcp://192.0.2.101:81", "snat": "auto"}},
		{"op": "add-service", "key": "tcp+udp://192.0.2.101:53,7000-7009", "service": {"service": "tcp+udp://192.0.2.101:53,7000-7009", "snat": ["192.0.2.101"]}},
		{"op": "add-destination", "key": "tcp+udp://192.0.2.101:53,7000-7009", "destination": {"address": "192.0.2.23:0", "forward": "masq"}}]}`)
	r.ok(`POST /v1/changes {"changes": [{"op": "delete-service", "key": "tcp://192.0.2.102:80,443"}]}`)

	// A verdict, a drain and a token can name a list too.
	r.ok(`POST /v1/changes {"changes": [
		{"op": "set-checks", "checks": {"web": {"http": {"path": "/healthz"}, "interval": "200ms", "fall": 1},
			"rpc": {"grpc": {"host": "example.org"}, "source": "inside"}, "port": {"tcp": {}, "port": 9, "interval": "200ms", "fall": 1}, ` + newestChecks + `}},
		{"op": "add-destination", "key": "tcp+udp://192.0.2.101:53,7000-7009", "destination": {"address": "127.77.0.3:0", "forward": "masq", "checks": ["port"]}}]}`)
	r.await("GET /v1/events", "127.77.0.3")
	r.ok(`POST /v1/drains {"address": "192.0.2.23", "service": "tcp+udp://192.0.2.101:53,7000-7009"}`)
	r.ok(`POST /v1/tokens {"name": "list", "role": "operator", "addresses": ["127.0.0.1:7402"], "only": ["tcp+udp://192.0.2.101:53,7000-7009"]}`)
}

// group uses what needs level 5. It deletes the first group, so that the other's slot is not the first one.
func (r *recorder) group() {
	const (
		edge = `"edge": {"vips": ["198.51.100.6"], "everywhere": true, "serve": "one", "fallback": "none"}`
		mail = `"mail": {"vips": ["192.0.2.111", {"address": "192.0.2.112/24", "label": "eth0:mail"}], "prefer": ["dev", "192.0.2.12"], "failback": "30s"}`
	)
	r.ok(`POST /v1/changes {"changes": [{"op": "set-groups", "groups": {"db": {"vips": ["192.0.2.110"]}, ` + edge + `, ` + mail + `}}]}`)
	r.ok(`POST /v1/changes {"changes": [{"op": "set-groups", "groups": {` + edge + `, ` + mail + `}}]}`)
}

func (r *recorder) fill(snapshot bool) {
	const (
		early = `POST /v1/changes {"id": "early", "changes": [{"op": "delete-service", "key": "fwmark://8"}]}`
		late  = `POST /v1/changes {"id": "late", "changes": [{"op": "set-timeouts", "timeouts": {"udp": "1m"}}]}`
	)
	r.ok(storedTable)
	r.ok(early)
	r.ok(`POST /v1/changes?message=checks {"changes": [{"op": "set-checks", "checks": {"web": {"http": {"path": "/healthz"}, "interval": "200ms", "fall": 1}}},
		{"op": "add-destination", "key": "tcp://192.0.2.100:80", "destination": {"address": "127.77.0.2:9", "forward": "masq", "checks": ["web"]}}]}`)
	r.await("GET /v1/events", "127.77.0.2:9")
	r.ok(`POST /v1/drains {"address": "192.0.2.22", "reason": "new disk"}`)
	r.ok(`PATCH /v1/members/dev {"drained": true, "preference": 70}`)
	r.extend()

	// These need the levels 7 and 8.
	r.ok(`POST /v1/drains {"address": "127.77.0.1", "only": "192.0.2.0/24"}`)
	r.ok(`POST /v1/changes {"changes": [{"op": "set-groups", "groups": {"mail": {"vips": ["192.0.2.111", "192.0.2.112"]}}},
		{"op": "add-service", "key": "tcp://192.0.2.111:26", "service": {"service": "tcp://192.0.2.111:26", "snat": ["192.0.2.111", "192.0.2.112"]}}]}`)

	// These need the levels 9 to 12. A running deadline or delay would pass before the record is read again. The golden
	// files of fsm have those.
	r.ok(`POST /v1/drains {"address": "2001:db8::21", "deadline": "0"}`)
	r.ok(`POST /v1/changes {"changes": [{"op": "add-service", "key": "tcp://192.0.2.100:81", "service": {"service": "tcp://192.0.2.100:81", "delete_delay": "5m"}}]}`)
	r.ok(`POST /v1/changes {"changes": [{"op": "set-persistent-clients", "persistent_clients": "stay"}]}`)
	r.ok(`POST /v1/changes {"changes": [{"op": "set-checks", "checks": {"web": {"http": {"path": "/healthz"}, "interval": "200ms", "fall": 1}, ` + newestChecks + `}},
		{"op": "add-service", "key": "tcp://192.0.2.100:82", "service": {"service": "tcp://192.0.2.100:82", "health": {"remove_after": "30s"}}}]}`)

	// These need the level 13.
	r.ok(`POST /v1/changes {"changes": [{"op": "add-service", "key": "tcp://192.0.2.100:83", "service": {"service": "tcp://192.0.2.100:83", "delete_delay": 0}},
		{"op": "add-destination", "key": "tcp://192.0.2.100:83", "destination": {"address": "192.0.2.23:83", "name": "rs3"}}]}`)
	r.ok(`POST /v1/drains {"name": "rs3"}`)

	r.translate()
	r.group() // last, because raising the level makes a snapshot, and the log must have both kinds of entries
	if snapshot {
		for i := range 1024 { // raft's threshold
			r.ok(fmt.Sprintf(`POST /v1/changes?wait=none {"id": "%d", "changes": [{"op": "set-timeouts", "timeouts": {"tcp": "10m"}}]}`, i))
		}
		await(r.t, "a snapshot", func() error {
			// TERM-INDEX-TIME. Raising the level has made snapshots with a lower index.
			if found, _ := filepath.Glob(filepath.Join(r.cfg.DataDir, "snapshots/*-[0-9][0-9][0-9][0-9]-*[0-9]")); len(found) == 0 {
				return errors.New("none")
			}
			return nil
		})
	}
	r.ok(late)

	r.note(early, "revision", "repeated")
	r.note(late, "revision", "repeated")
	r.note("GET /v1/table")
	r.note("GET /v1/members", "id", "name", "role", "voter")
	r.note("GET /v1/status", "cluster", "revision", "nodes", "name", "drained", "preference")
	for _, path := range []string{"history", "history/" + r.revision(), "drains", "tokens", "events"} {
		r.note("GET /v1/" + path)
	}
	await(r.t, "the events on disk", func() error {
		events := r.Answers["GET /v1/events"].(map[string]any)["events"].([]any)
		if data, err := os.ReadFile(filepath.Join(r.cfg.DataDir, "events")); bytes.Count(data, []byte("\n")) < len(events) {
			return fmt.Errorf("%q, %v", data, err)
		}
		return nil
	})
}

// note stores the response to a request: the fields with these names, or all.
func (r *recorder) note(request string, fields ...string) {
	var prune func(v any)
	prune = func(v any) {
		list, _ := v.([]any)
		if object, ok := v.(map[string]any); ok && fields != nil {
			maps.DeleteFunc(object, func(key string, _ any) bool { return !slices.Contains(fields, key) })
			list = slices.Collect(maps.Values(object))
		}
		for _, inner := range list {
			prune(inner)
		}
	}
	var v any
	must(r.t, json.Unmarshal(r.ok(request), &v))
	prune(v)
	r.Answers[request] = v
}

func (r *recorder) store(path string) {
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	must(r.t, errors.Join(w.AddFS(os.DirFS(r.cfg.DataDir)), w.Close()))
	must(r.t, os.WriteFile(path+".zip", archive.Bytes(), 0o644))
	text, err := json.MarshalIndent(r.contents, "", "  ")
	must(r.t, err)
	must(r.t, os.WriteFile(path+".json", append(text, '\n'), 0o644))
}
