package peer

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"syscall"
	"testing"
)

// TestProbe: only a listener counts, and neither its child nor its connection in TIME_WAIT.
func TestProbe(t *testing.T) {
	l, err := (&Port{Address: netip.MustParseAddrPort("127.0.0.77:0")}).bind()
	if err != nil {
		t.Skip(err) // macOS has only 127.0.0.1
	}
	defer l.Close()
	p := &Port{Address: netip.MustParseAddrPort(l.Addr().String())}
	if err := p.Probe(); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("beside a listener: %v", err)
	}
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	served, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	child := exec.CommandContext(t.Context(), "sleep", "600")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = child.Wait() }) // it is killed
	l.Close()
	served.Close()
	if _, err := io.ReadAll(client); err != nil { // also waits until the child has closed its copies
		t.Fatal(err)
	}
	client.Close()
	for range 2 {
		if err := p.Probe(); err != nil {
			t.Errorf("after the listener: %v", err)
		}
	}
}
