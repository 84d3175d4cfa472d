package apiclient

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// TestSSH runs a program in place of ssh, which checks its arguments and relays to the socket of a fake agent.
func TestSSH(t *testing.T) {
	direct, _ := breaking(t, 0, answering(nil))
	socket := strings.TrimPrefix(direct.address, "unix://")
	dir := t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	script := `#!/bin/sh
case "$*" in
*" -- d1 "*) echo "connect to host d1: No route to host" >&2; exit 255;;
"-T -o ConnectTimeout=3 -p 22 -l anna -- d2 ipvs-ha relay --api unix:///x.sock") ;;
*) echo "unexpected: $*" >&2; exit 1;;
esac
echo "Welcome to d2"
RELAY_TO='` + socket + `' exec '` + self + `'
`
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	client := NewClient("ssh://d1,ssh://anna@d2:22/x.sock")
	defer client.Close()
	for range 2 {
		if _, err := client.Status(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	alone := NewClient("ssh://d1")
	defer alone.Close()
	if _, err := alone.Status(t.Context()); err == nil || !strings.Contains(err.Error(), "No route to host") {
		t.Errorf("the reason of ssh is lost: %v", err)
	}
}

// relayAndExit is the other end of TestSSH.
func relayAndExit(socket string) {
	if err := Relay(context.Background(), socket, os.Stdin, os.Stdout); err != nil {
		os.Exit(1)
	}
	os.Exit(0)
}

func TestSSHThatHangs(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	started := make(chan net.Conn)
	go func() {
		conn, _ := dialCommand(ctx, "d1", exec.Command("sleep", "1000"))
		started <- conn
	}()
	cancel()
	if conn := <-started; conn != nil {
		t.Error("connected to a program that says nothing")
	}
}

func TestParseSSHRefuses(t *testing.T) {
	for _, address := range []string{"ssh://", "ssh://-oProxyCommand=x", "ssh://-l@d1", "ssh://d1/$(x).sock", "ssh://d1?x", "ssh://d1,http://d2", "d1", "unix://x"} {
		if _, err := NewClient(address).Status(t.Context()); api.KindOf(err) != api.Malformed {
			t.Errorf("%s: %v", address, err)
		}
	}
}
