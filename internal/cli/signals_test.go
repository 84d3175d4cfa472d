package cli

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
)

// runMain is an environment variable that makes the test binary run main.
const runMain = "IPVS_HA_TEST_RUN_MAIN"

// TestSignalsDoNotEndTheAgent sends an agent all signals that do not request a stop, first with an
// open log and then with a closed one.
func TestSignalsDoNotEndTheAgent(t *testing.T) {
	dir := t.TempDir()
	config, socket := filepath.Join(dir, "config.yaml"), filepath.Join(dir, "api.sock")
	text := fmt.Sprintf("node: w1\nrole: witness\ndata_dir: %s/data\ncluster: {name: lb, address: 127.0.0.91, join: [127.0.0.9]}\napi: {socket: %s}\n",
		dir, socket)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	agent := exec.Command(os.Args[0], "agent", "--config", config)
	agent.Env = append(os.Environ(), runMain+"=1")
	stderr, err := agent.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- agent.Wait() }()
	defer func() { _ = agent.Process.Kill() }()
	timeout := time.AfterFunc(30*time.Second, func() { _ = agent.Process.Kill() })
	defer timeout.Stop()

	log := bufio.NewScanner(stderr)
	await := func(text string) {
		t.Helper()
		var said []string
		for log.Scan() {
			said = append(said, log.Text())
			if strings.Contains(log.Text(), text) {
				return
			}
		}
		t.Fatalf("the agent has ended without saying %q:\n%s", text, strings.Join(said, "\n"))
	}
	await("msg=started")
	for signal, says := range map[syscall.Signal]string{syscall.SIGHUP: "event=reloaded", syscall.SIGUSR1: "ipvs-ha status", syscall.SIGUSR2: "ipvs-ha status"} {
		_ = agent.Process.Signal(signal)
		await(says)
	}
	_ = stderr.Close() // each further log line is a write to a broken pipe
	status := func() (string, bool) {
		var out bytes.Buffer
		code := run(t.Context(), unlinked, []string{"status", "--api", "unix://" + socket}, nil, &out, &out)
		return out.String(), code == exitOK
	}
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) { // the agent opens its socket after the start message
		if out, ok := status(); ok {
			break
		} else if time.Now().After(deadline) {
			t.Fatal(out)
		}
	}
	for _, signal := range []syscall.Signal{syscall.SIGPIPE, syscall.SIGHUP, syscall.SIGUSR1} {
		_ = agent.Process.Signal(signal)
		if out, ok := status(); !ok {
			t.Fatalf("after %v: %s", signal, out)
		}
	}
	_ = agent.Process.Signal(syscall.SIGTERM)
	if err := <-ended; err != nil {
		t.Errorf("SIGTERM: %v", err)
	}
}

// TestChecker runs a checker with the configuration of an agent.
func TestChecker(t *testing.T) {
	dir := t.TempDir()
	config, socket := filepath.Join(dir, "config.yaml"), filepath.Join(dir, "checker.sock")
	text := fmt.Sprintf("cluster: {name: lb, address: 127.0.0.1, expect: 1}\nchecks: {socket: %s, commands: {weigh: [/bin/echo]}}\n", socket)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan int)
	var out bytes.Buffer
	go func() { ended <- run(ctx, unlinked, []string{"checker", "--config", config}, nil, &out, &out) }()
	client := command.NewClient(socket, errNoShare)
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) { // until the checker listens
		share, err := client.Run(ctx, "weigh", []string{"weight=20%"}, netip.AddrPort{})
		if share == 20 && err == nil {
			break
		} else if !errors.Is(err, errNoShare) || time.Now().After(deadline) {
			t.Fatalf("share %d, %v", share, err)
		}
	}
	cancel()
	if code := <-ended; code != exitOK || !strings.Contains(out.String(), "commands=[weigh]") {
		t.Errorf("exit %d: %s", code, out.String())
	}
}

var errNoShare = errors.New("no share")
