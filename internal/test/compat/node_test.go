package compat_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

const (
	patience         = time.Minute
	missingScheduler = "twos" // in the kernels of these tests
)

// scratch holds the binary and the sockets, whose paths would be too long in t.TempDir.
var scratch string

func TestMain(m *testing.M) {
	var err error
	if scratch, err = os.MkdirTemp("", "compat"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(scratch)
	m.Run()
}

// build returns the binary of this checkout.
var build = sync.OnceValues(func() (string, error) {
	// go test reuses a result unless a file has changed that the test imports or looks at.
	err := filepath.WalkDir("../../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && path != "../../.." && (d.Name()[0] == '.' || d.Name() == "bin") {
			return fs.SkipDir
		}
		return err
	})
	if err != nil {
		return "", err
	}
	binary := filepath.Join(scratch, "ipvs-ha")
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", binary, "../../../cmd/ipvs-ha")
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // as make build does, whose packages are then in the cache
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build: %w\n%s", err, out)
	}
	return binary, nil
})

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t *testing.T, what string, check func() error) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

// A node is a directory and a loopback address for an agent.
type node struct {
	t      *testing.T
	dir    string
	cfg    configs.Config
	kernel *memkernel.Kernel
}

func newNode(t *testing.T) *node {
	t.Helper()
	dir, err := os.MkdirTemp(scratch, "")
	must(t, err)
	return &node{t, dir, configs.Dev(dir), memkernel.New(memkernel.WithoutScheduler(missingScheduler))}
}

// file writes a file for the node, and returns its path.
func (n *node) file(name, text string) string {
	n.t.Helper()
	path := filepath.Join(n.dir, name)
	must(n.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// start runs a director in this process, because the binary would change this host's kernel.
func (n *node) start() {
	n.t.Helper()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		log := slog.New(slog.NewTextHandler(n.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
		if err := agent.Run(n.t.Context(), n.cfg, agent.Options{Logger: log, Kernel: n.kernel}); err != nil {
			n.t.Error(err)
		}
	}()
	n.t.Cleanup(func() { <-ended })
	await(n.t, "the agent", func() error {
		select {
		case <-ended:
			n.t.FailNow()
		default:
		}
		return n.answers("GET /v1/table", "services")
	})
}

// open sends a request such as `POST /v1/drains {"address": "192.0.2.1"}`. It does without apiclient.Client, which changes
// together with the server. header has names and values.
func (n *node) open(request string, header ...string) (*http.Response, error) {
	words := append(strings.SplitN(request, " ", 3), "")
	r, err := http.NewRequestWithContext(n.t.Context(), words[0], "http://agent"+words[1], strings.NewReader(words[2]))
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return apiclient.DialSocket(ctx, n.cfg.API.Socket)
	}
	return (&http.Client{Timeout: patience, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}).Do(r)
}

// send is like open, and also reads the body.
func (n *node) send(request string, header ...string) (*http.Response, []byte) {
	n.t.Helper()
	r, err := n.open(request, header...)
	must(n.t, err)
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	must(n.t, err)
	return r, body
}

// ok returns the body of the response to a request that must succeed.
func (n *node) ok(request string) []byte {
	n.t.Helper()
	r, body := n.send(request)
	if r.StatusCode >= 300 {
		n.t.Fatalf("%s: %s", request, body)
	}
	return body
}

// answers returns an error unless a request succeeds, and the response contains text.
func (n *node) answers(request, text string) error {
	r, err := n.open(request)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	if body, _ := io.ReadAll(r.Body); r.StatusCode != http.StatusOK || !bytes.Contains(body, []byte(text)) {
		return fmt.Errorf("%s: %.2000s", request, body)
	}
	return nil
}

func (n *node) await(request, text string) {
	n.t.Helper()
	await(n.t, text, func() error { return n.answers(request, text) })
}

// command returns a command line of this checkout's binary, in the node's directory.
func (n *node) command(line string) *exec.Cmd {
	n.t.Helper()
	binary, err := build()
	must(n.t, err)
	ctx, cancel := context.WithTimeout(n.t.Context(), 2*patience)
	n.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, binary, strings.Fields(line)...)
	cmd.Dir, cmd.Env = n.dir, []string{"HOME=" + n.dir, "IPVS_HA_API=unix://" + n.cfg.API.Socket}
	return cmd
}

func (n *node) run(line string) (stdout, stderr []byte, status int) {
	n.t.Helper()
	cmd := n.command(line)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	stdout, err := cmd.Output()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		must(n.t, err)
	}
	return stdout, errs.Bytes(), cmd.ProcessState.ExitCode()
}

// background starts cmd. kill ends it, at the latest with the test.
func background(t *testing.T, cmd *exec.Cmd) (kill func()) {
	t.Helper()
	cmd.Stderr = t.Output()
	must(t, cmd.Start())
	kill = func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
	t.Cleanup(kill)
	return kill
}

// mockNode returns a node whose API is handler.
func mockNode(t *testing.T, handler http.HandlerFunc) *node {
	t.Helper()
	n := newNode(t)
	l, err := net.Listen("unix", n.cfg.API.Socket)
	must(t, err)
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { server.Close() })
	return n
}

// servingNode returns an active director with testdata/table.yaml, and the address of its healthy real server.
func servingNode(t *testing.T) (n *node, server string) {
	t.Helper()
	web := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(web.Close)
	server = web.Listener.Addr().String()
	table, err := os.ReadFile("testdata/table.yaml")
	must(t, err)
	n = newNode(t)
	n.file("table.yaml", strings.ReplaceAll(string(table), "127.0.0.1:9", server))
	n.start()
	if _, stderr, status := n.run("apply -f table.yaml --timeout 1m"); status != 0 {
		t.Fatalf("apply: %s", stderr)
	}
	n.await("GET /active", "")
	return n, server
}
