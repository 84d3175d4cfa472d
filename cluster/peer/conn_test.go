package peer

import (
	"errors"
	"net"
	"testing"
	"time"
)

// TestStaleConnection checks that a message on a connection that the peer has closed fails
// before a byte is sent. The rest of a message that has begun is still sent.
func TestStaleConnection(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	raw, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	far, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	conn := forRaft(raw)
	begin := func() {
		t.Helper()
		if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
			t.Fatal(err)
		}
	}
	write := func(what string, want error) {
		t.Helper()
		if _, err := conn.Write([]byte("x")); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	begin()
	write("first message", nil)
	begin()
	write("second message", nil)
	if err := far.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if _, err := raw.Read(make([]byte, 1)); err == nil { // EOF has arrived
		t.Fatal("the connection is still open")
	}
	write("rest of the second message", nil)
	begin()
	write("third message", ErrStale)
}
