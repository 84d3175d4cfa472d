package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
)

// TestErrorsKeepTheirIdentity checks which errors of the called node the caller recognizes.
func TestErrorsKeepTheirIdentity(t *testing.T) {
	t.Parallel()
	known, other := NewError("known", "known"), NewError("other", "other")
	for _, tt := range []struct {
		err      error
		want     error // that the caller's error matches
		wantCode string
	}{
		{fmt.Errorf("with context: %w", known), known, "known"},
		{fmt.Errorf("the outer one counts: %w: %w", known, other), known, "known"},
		{ErrRefused, ErrRefused, "refused"},
		{&remoteError{"known", "from a third node"}, known, "known"},
		{&remoteError{"new", "from a newer version"}, nil, "new"},
		{errors.New("without identity"), nil, "failed"},
	} {
		near, far := net.Pipe()
		go func() {
			ServeRequests(t.Context(), far, func(context.Context, Request) ([]byte, error) { return nil, tt.err })
		}()
		client := Client{
			Dial:      func(context.Context, string, string) (net.Conn, error) { return near, nil },
			ClusterID: func() string { return "" },
		}
		_, err := client.Do(t.Context(), "id", "address", Request{Method: "x"})
		client.CloseIdle()
		if err == nil || err.Error() != tt.err.Error() || Code(err) != tt.wantCode || errors.Is(err, ErrNotSent) {
			t.Errorf("got %q with code %q, want %q with code %q", err, Code(err), tt.err, tt.wantCode)
		}
		for _, sentinel := range []error{known, other, ErrRefused} {
			if got, want := errors.Is(err, sentinel), sentinel == tt.want; got != want {
				t.Errorf("%q matches %q: %v, want %v", err, sentinel, got, want)
			}
		}
	}
}

// TestBrokenConnections checks that a request on a connection that breaks has an unknown
// outcome, and that an idle connection is not used after the peer has closed it.
func TestBrokenConnections(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	dials := 0
	client := &Client{
		ClusterID: func() string { return "" },
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			dials++
			return (&net.Dialer{}).DialContext(ctx, "tcp", address)
		},
	}
	defer client.CloseIdle()
	ask := func() error {
		_, err := client.Do(t.Context(), "id", listener.Addr().String(), Request{Method: "x"})
		return err
	}
	serve := func(requests int, after func(net.Conn)) chan struct{} {
		done := make(chan struct{})
		go func() {
			defer close(done)
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			for range requests {
				if _, err := readMessage(conn, &requestHeader{}, MaxRequest); err != nil {
					return
				}
				if err := writeMessage(conn, answerHeader{}, nil, MaxAnswer); err != nil {
					return
				}
			}
			after(conn)
		}()
		return done
	}
	closing := func(conn net.Conn) { conn.Close() }
	done := serve(2, closing)
	if err := errors.Join(ask(), ask()); err != nil {
		t.Fatal(err)
	}
	if dials != 1 {
		t.Errorf("%d connections for two requests, want 1", dials)
	}
	<-done // the peer has gone
	done = serve(1, closing)
	if err := ask(); err != nil {
		t.Fatalf("request after the peer has restarted: %v", err)
	}
	<-done
	done = serve(0, func(conn net.Conn) { readMessage(conn, &requestHeader{}, MaxRequest); conn.Close() })
	if err := ask(); err == nil || errors.Is(err, ErrNotSent) {
		t.Errorf("got %v, want an error that leaves the outcome open", err)
	}
	<-done
	listener.Close()
	if err := ask(); !errors.Is(err, ErrNotSent) {
		t.Errorf("got %v, want ErrNotSent", err)
	}
}

// A small receive window stands in for a network that is cut, and mended after the caller has given up.
func TestAbandonedRequestIsNotSentLater(t *testing.T) {
	t.Parallel()
	small := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 2048) })
	}}
	small.SetMultipathTCP(false)
	listener, err := small.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	client := &Client{
		ClusterID: func() string { return "" },
		Dial: func(_ context.Context, _, address string) (net.Conn, error) {
			conn, err := net.Dial("tcp", address)
			return impatient{conn, giveUp}, err
		},
	}
	_, err = client.Do(ctx, "id", listener.Addr().String(), Request{Method: "x", Body: make([]byte, 16<<10)})
	if err == nil || errors.Is(err, ErrNotSent) {
		t.Fatalf("got %v, want an unknown outcome", err)
	}
	far, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	if body, err := readMessage(far, &requestHeader{}, MaxRequest); err == nil {
		t.Errorf("the request has arrived, with %d bytes", len(body))
	}
}

// An impatient connection's caller gives up as soon as it waits for the answer.
type impatient struct {
	net.Conn
	giveUp func()
}

func (c impatient) NetConn() net.Conn { return c.Conn }

func (c impatient) Read(p []byte) (int, error) {
	c.giveUp()
	return c.Conn.Read(p)
}
