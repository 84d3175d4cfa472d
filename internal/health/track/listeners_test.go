package track

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// serverName differs between test programs that run at the same time.
var serverName = fmt.Sprint("srv", os.Getpid())

// serve starts a process that listens on a port of 127.0.0.1, and has a UDP socket for sending. After a line of input, it
// closes the port and lives on.
func serve(t *testing.T) (netip.AddrPort, io.WriteCloser) {
	t.Helper()
	if _, err := host.Listening(); err != nil {
		t.Skipf("the kernel lists no sockets: %v", err)
	}
	path := filepath.Join(t.TempDir(), serverName)
	if err := os.Symlink(testenv.Program(t, "sh"), path); err != nil {
		t.Fatal(err)
	}
	listener, sender := must(net.Listen("tcp", "127.0.0.1:0")), must(net.ListenUDP("udp4", nil))
	cmd := exec.Command(path, "-c", "read line; exec 3<&-; read line")
	cmd.ExtraFiles = []*os.File{must(listener.(*net.TCPListener).File()), must(sender.File())}
	input := must(cmd.StdinPipe())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []io.Closer{listener, sender, cmd.ExtraFiles[0], cmd.ExtraFiles[1]} {
		c.Close()
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	return netip.MustParseAddrPort(listener.Addr().String()), input
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for began := time.Now(); !holds(); time.Sleep(time.Millisecond) {
		if time.Since(began) > 30*time.Second {
			t.Fatal("never true: " + what)
		}
	}
}

func TestListenersInSharedCgroup(t *testing.T) {
	defer must(net.Listen("tcp", "127.0.0.1:0")).Close()
	address, _ := serve(t)
	tracker := New(Config{Objects: []Object{{Process: serverName}, {Process: serverName, Invert: true}, {File: "/"}}})
	run(t, tracker)
	eventually(t, "it listens", func() bool { return len(tracker.Listeners()) > 0 })
	if got, want := tracker.Listeners(), []Listener{{Address: address, Program: serverName}}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	if own, known := (Object{Process: ".", Match: "pattern"}).sockets(place{pid: os.Getpid()}); known || len(own) > 0 {
		t.Errorf("the tracker's own process has the sockets %v", own)
	}
}
