package cli

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/bundle"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// In these files, <KEY> stands for a secret in that key. <file:KEY> is a file that holds one.
const (
	secretConfig = `node: d1
data_dir: DIR/data
cluster: {name: lb, address: HOST, expect: 1, secret_file: <file:cluster.secret_file>}
sync: {interface: lo}
api: {socket: DIR/api.sock, metrics: "HOST:17403"}
track:
  - {exec: [DIR/fails, --password=<track.exec>]}
  - {exec: ["DIR/missing --password=<track.exec>"]}
  - {http: "http://ECHO/alive?key=<track.http>"}
checks: {socket: DIR/checker.sock, commands: {sql: [DIR/fails, -p<checks.commands>]}}
hooks:
  active: [DIR/fails, <hooks.active>]
  standby: [DIR/fails, <hooks.standby>]
  fault: [DIR/fails, <hooks.fault>]
  stop: [DIR/fails, <hooks.stop>]
  groups:
    web: {active: [DIR/fails, <hooks.groups.NAME.active>], standby: [DIR/fails, <hooks.groups.NAME.standby>], fault: [DIR/fails, <hooks.groups.NAME.fault>]}
  servers: [{up: [DIR/fails, <hooks.servers.up>], down: [DIR/fails, <hooks.servers.down>], assume: nothing}]
  services: [{up: [DIR/fails, <hooks.services.up>], down: [DIR/fails, <hooks.services.down>], assume: nothing}]
  fifos: [{path: DIR/fifo, reader: [DIR/fails, <hooks.fifos.reader>], servers: true}]
notify:
  - "http://u:<notify>@WEB/json/<notify>?key=<notify>"
  - {url: "http://WEB/slack/<notify.url>", format: slack}
  - {url: "http://WEB/api/v2/alerts?key=<notify.url>"}
  - {url_file: <file:notify.url_file>}
mail: {to: [ops@x.test], server: "MAIL", user: ops, password_file: <file:mail.password_file>}
`
	secretAttach = "vip: {interface: lo, attach: {run: [DIR/fails, <vip.attach.run>], verify: [DIR/fails, <vip.attach.verify>]}}\n"
	secretTable  = `checks:
  web:
    http: {path: "/?key=<checks.NAME.http.path>", host: <checks.NAME.http.host>, headers: {X-Key: <checks.NAME.http.headers>},
      body: <checks.NAME.http.body>, not_body: <checks.NAME.http.not_body>}
  redis: {tcp: {send: "AUTH <checks.NAME.tcp.send>\n", expect: <checks.NAME.tcp.expect>$}}
  radius: {udp: {send: <checks.NAME.udp.send>, expect: <checks.NAME.udp.expect>}}
  sql: {exec: {run: sql, args: [<checks.NAME.exec.args>]}}
services:
  - {service: "tcp://10.9.0.100:1", vip: false, checks: [web], destinations: [{address: "ECHO", forward: masq}]}
  - {service: "tcp://10.9.0.100:2", vip: false, checks: [redis], destinations: [{address: "ECHO", forward: masq}]}
  - {service: "tcp://10.9.0.100:3", vip: false, checks: [radius], destinations: [{address: "ECHO", forward: masq}]}
  - {service: "tcp://10.9.0.100:4", vip: false, checks: [sql], destinations: [{address: "ECHO", forward: masq}]}
`
)

// TestEverySecretIsPlanted makes TestNoSecretInAnyOutput cover each key whose row says that it may hold a secret.
func TestEverySecretIsPlanted(t *testing.T) {
	type schema = map[string]any
	for text, secrecy := range map[string]func(...any) configs.Secrecy{
		string(configs.ConfigSchema()): configs.ConfigSecrecy, string(configs.TableSchema()): configs.TableSecrecy,
	} {
		var top schema
		if err := json.Unmarshal([]byte(text), &top); err != nil {
			t.Fatal(err)
		}

		var visit func(key string, value any, path ...any)
		visit = func(key string, value any, path ...any) {
			s, ok := value.(schema)
			if !ok {
				return
			}

			if takesText := strings.Contains(fmt.Sprint(s["type"]), "string number") && s["if"] == nil; takesText {
				planted := regexp.MustCompile(`<(file:)?` + regexp.QuoteMeta(key) + `>`).MatchString(secretConfig + secretAttach + secretTable)
				if isSecret := secrecy(path...) == configs.Secret || secrecy(path...) == configs.SecretFile; isSecret != planted {
					t.Errorf("%s: its row says secret: %t, but the files of this test plant a secret there: %t", key, isSecret, planted)
				}
			}

			visit(key, s["else"], path...)
			visit(key, s["items"], append(path, 1)...) // in a command, that is an argument
			visit(key, s["additionalProperties"], append(path, "name")...)
			properties, _ := s["properties"].(schema)
			for name, reference := range properties {
				inner := strings.TrimPrefix(reference.(schema)["$ref"].(string), "#/definitions/")
				visit(inner, top["definitions"].(schema)[inner], append(path, name)...)
			}
		}
		visit("", top)
	}
}

// outputs collects what an agent has told, by the way that it took.
type outputs struct {
	mu   sync.Mutex
	text map[string]string
}

type outputWriter struct {
	*outputs
	name string
}

func (w outputWriter) Write(p []byte) (int, error) { w.add(w.name, string(p)); return len(p), nil }

func (o *outputs) add(name, text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.text[name] += text
}

func (o *outputs) get(name string) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text[name]
}

// serveLines calls serve for each connection to the address that it returns.
func serveLines(t *testing.T, serve func(*textproto.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() { defer conn.Close(); serve(textproto.NewConn(conn)) }()
		}
	}()
	return l.Addr().String()
}

// TestNoSecretInAnyOutput lets everything fail that has a secret, in ways that repeat it.
func TestNoSecretInAnyOutput(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	const marker = "Zq7x"
	dir, out := t.TempDir(), &outputs{text: map[string]string{}}
	echo := serveLines(t, func(c *textproto.Conn) {
		line, _ := c.ReadLine()
		_ = c.PrintfLine("%s", line)
		_, _ = io.Copy(io.Discard, c.R)
	})
	mail := serveLines(t, func(c *textproto.Conn) {
		for reply := "220 test"; c.PrintfLine("%s", reply) == nil; {
			line, err := c.ReadLine()
			switch reply = "250 ok"; {
			case err != nil:
				return
			case strings.HasPrefix(line, "EHLO"):
				reply = "250-test\r\n250 AUTH PLAIN"
			case strings.HasPrefix(line, "AUTH"):
				reply = "235 ok"
			case line == "DATA":
				_ = c.PrintfLine("354 go on")
				text, _ := c.ReadDotBytes()
				out.add("mail", strings.ReplaceAll(string(text), "=\n", ""))
			}
		}
	})
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kind := strings.Split(r.URL.Path, "/")[1]
		if _, _ = io.Copy(outputWriter{out, "webhook " + kind}, r.Body); kind == "gone" {
			http.Error(w, "no "+r.URL.String(), http.StatusNotFound)
		}
	}))
	defer web.Close()
	write := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	host, planted := configs.Dev(dir).Cluster.Address.String(), 0
	plant := func(text string) string { // each call has other secrets
		text = strings.NewReplacer("DIR", dir, "HOST", host, "ECHO", echo, "MAIL", mail, "WEB", web.Listener.Addr().String()).Replace(text)
		return regexp.MustCompile(`<[\w.:]+>`).ReplaceAllStringFunc(text, func(key string) string {
			planted++
			secret := fmt.Sprintf("%s%03d", marker, planted)
			switch key {
			case "<file:cluster.secret_file>":
				return write("secret", strings.Repeat(marker, 8))
			case "<file:notify.url_file>":
				return write("url", web.URL+"/gone/"+secret)
			case "<file:mail.password_file>":
				return write("password", secret)
			}
			return secret
		})
	}
	write("fails", "#!/bin/sh\necho \"bad option $*, value ${1#*=}\"; exit 1\n")
	write("journalctl", "#!/bin/sh\ncat "+dir+"/journal\n")
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	// The hooks of servers and of services share a runner, which shows only one failure. So they take turns.
	first := plant(secretConfig)
	without := func(hooks string) string {
		return regexp.MustCompile(`(?m)^  `+hooks+`: .*\n`).ReplaceAllString(first, "")
	}
	file := write("config.yaml", without("services"))
	cfg, err := configs.Load(file)
	if err != nil {
		t.Fatal(err)
	}

	var running sync.WaitGroup
	defer running.Wait()
	checking, stopChecker := context.WithCancel(t.Context())
	defer stopChecker()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	log := outputWriter{out, "log"}
	running.Go(func() { run(checking, unlinked, []string{"checker", "--config", file}, nil, log, log) })
	running.Go(func() {
		defer stopChecker()
		logger := slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		if err := agent.Run(ctx, cfg, agent.Options{Logger: logger, File: file, Kernel: memkernel.New()}); err != nil {
			t.Error(err)
		}
	})
	ha := func(socket, in string, args ...string) string {
		var text bytes.Buffer
		run(t.Context(), unlinked, append(args, "--api", "unix://"+dir+"/"+socket), strings.NewReader(in), &text, &text)
		return text.String()
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	look := func() {
		for _, line := range []string{"status", "status -o json", "events -o json", "health -o json", "get", "get -o json", "history -o json", "history 1", "service list -o json"} {
			out.add("a local user", ha("read.sock", "", strings.Fields(line)...))
		}
		for _, path := range []string{"/metrics", "/livez", "/readyz?verbose", "/active"} {
			if response, err := client.Get("http://" + host + ":17403" + path); err == nil {
				_, _ = io.Copy(outputWriter{out, "api.metrics"}, response.Body)
				response.Body.Close()
			}
		}
	}
	await := func(name string, wanted ...string) {
		t.Helper()
		for _, want := range wanted {
			for deadline := time.Now().Add(2 * time.Minute); !strings.Contains(out.get(name), want); look() {
				if time.Now().After(deadline) {
					t.Fatalf("%s lacks %q; the log:\n%s", name, want, out.get("log"))
				}
				time.Sleep(300 * time.Millisecond) // between polls
			}
		}
	}
	await("log", "event=active")
	if answer := ha("api.sock", plant(secretTable), "apply", "-f", "-", "-m", "reason one"); !strings.Contains(answer, "4 services added") {
		t.Fatal(answer)
	}
	ha("api.sock", "", "destination", "drain", "tcp://10.9.0.100:3", echo, "-m", "reason two")
	tracked := []string{`/fails fails: exit status 1: "bad option ***`, "/alive fails: malformed HTTP response", "/missing ..."}
	await("api.metrics", tracked...)
	await("a local user", `does not match: \"***`, `bad option *** ***`, "events are not delivered: the server responded with 404", "reason one", "reason two")
	await("log", "hooks.active: exit status 1", "hooks.servers[0]")
	for _, name := range []string{"webhook json", "webhook slack", "webhook api"} {
		await(name, "/alive fails")
	}
	write("config.yaml", without("servers"))
	ha("api.sock", "", "reload")
	await("log", "hooks.services[0].down")
	await("a local user", "hooks.services[0].down")

	// Other secrets, and mistakes in the lines that have them. The last file is valid.
	for _, edit := range [][2]string{
		{"[DIR/fails, --password=<track.exec>]", "DIR/fails --password=<track.exec>"},
		{"http://ECHO", "http://u:<track.http>@ECHO"},
		{"[DIR/fails, <hooks.active>]", "[DIR/fails, *<hooks.active>]"},
		{`"http://WEB/slack`, `"WEB/slack`},
		{"sync:", secretAttach + "sync:"},
	} {
		write("config.yaml", plant(strings.Replace(secretConfig, edit[0], edit[1], 1)))
		ha("api.sock", "", "reload")
		look()
	}
	await("webhook json", "track[0].exec: want a list", "track[2].http", "notify[1].url")

	write("config.yaml", plant(secretConfig)) // the report knows none of the secrets that were in effect
	write("journal", out.get("log"))
	path := filepath.Join(dir, "report.tar.gz")
	if err := bundle.Write(t.Context(), path, bundle.Sources{Config: file, Agent: apiclient.NewClient("unix://" + cfg.API.Socket)}); err != nil {
		t.Fatal(err)
	}
	report := unpackReport(t, path)
	if out.add("the bug report", report); !strings.Contains(report, "/fails fails") || !strings.Contains(report, "event=server-drained") {
		t.Errorf("the bug report lacks the faults or the log:\n%s", report)
	}
	if found := regexp.MustCompile(`.*reason (one|two).*`).FindString(report); found != "" {
		t.Errorf("the bug report has a reason: %s", found)
	}
	stop()
	running.Wait()
	if !strings.Contains(out.get("mail"), "fails") {
		t.Errorf("no mail names a fault:\n%s", out.get("mail"))
	}
	out.mu.Lock() // a receiver may still be reading a post that the agent has given up
	defer out.mu.Unlock()
	for name, text := range out.text {
		if before, _, found := strings.Cut(text, marker); found {
			t.Errorf("%s has a secret after: %s", name, before[max(0, len(before)-300):])
		}
	}
}

// unpackReport returns all files of a bug report as one text.
func unpackReport(t *testing.T, path string) string {
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	zipped, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for archive := tar.NewReader(zipped); ; {
		if _, err := archive.Next(); err != nil {
			return all.String()
		}
		_, _ = io.Copy(&all, archive)
	}
}
