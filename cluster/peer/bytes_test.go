package peer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
)

// sending returns a port whose streams of type StreamBytes are answered by answer.
func sending(answer func(context.Context, string, io.Writer) error) func(*Port) {
	return func(p *Port) {
		p.Serve = func(ctx context.Context, conn net.Conn, _ Preface) { ServeBytes(ctx, conn, answer) }
	}
}

// open opens a stream of bytes from one node to another.
func (n *node) open(ctx context.Context, t *testing.T, to *node, method string) (io.ReadCloser, error) {
	t.Helper()
	conn, err := n.Dial(ctx, StreamBytes, to.Self().ID, to.address)
	if err != nil {
		t.Fatal(err)
	}
	return Receive(ctx, conn, method)
}

// TestBytesArrive sends more bytes than an answer to a request may contain, in writes of many sizes.
func TestBytesArrive(t *testing.T) {
	t.Parallel()
	shared, err := secret.Parse([]byte("MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="))
	if err != nil {
		t.Fatal(err)
	}
	data := bytes.Repeat([]byte("0123456789abcdefg"), MaxAnswer/16)
	for name, s := range map[string]*secret.Secret{"plain": nil, "TLS": shared} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			called := run(t, "127.0.0.1", s, sending(func(_ context.Context, method string, w io.Writer) error {
				if method == "nothing" {
					return nil
				}
				rest := data
				for size := 0; len(rest) > 0; size = 3*size + 1 {
					n, err := w.Write(rest[:min(size, len(rest))])
					if err != nil {
						return err
					}
					rest = rest[n:]
				}
				return nil
			}))
			caller := run(t, "127.0.0.2", s)
			for method, want := range map[string][]byte{"data": data, "nothing": {}} {
				r, err := caller.open(t.Context(), t, called, method)
				if err != nil {
					t.Fatalf("%s: %v", method, err)
				}
				defer r.Close()
				if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
					t.Errorf("%s: %d bytes, error %v; want %d bytes", method, len(got), err, len(want))
				}
			}
		})
	}
}

// TestBytesEndWithAnError checks when and in which form the caller gets the error of the called node.
func TestBytesEndWithAnError(t *testing.T) {
	t.Parallel()
	known := NewError("known-too", "known")
	called := run(t, "127.0.0.1", nil, sending(func(_ context.Context, method string, w io.Writer) error {
		if method == "late" {
			_, _ = w.Write(make([]byte, maxChunk+1))
		}
		return known
	}))
	caller := run(t, "127.0.0.2", nil)
	if _, err := caller.open(t.Context(), t, called, "early"); !errors.Is(err, known) || err.Error() != "known" {
		t.Errorf("before the first byte: %v, want %v", err, known)
	}
	r, err := caller.open(t.Context(), t, called, "late")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, err := io.ReadAll(r); !errors.Is(err, known) || len(got) == 0 {
		t.Errorf("after %d bytes: %v, want %v", len(got), err, known)
	}
}

// TestBytesShareAConnection: only a complete stream leaves its connection to the next one, and a connection that no
// longer works is replaced without an error.
func TestBytesShareAConnection(t *testing.T) {
	t.Parallel()
	answer := func(_ context.Context, method string, w io.Writer) error {
		_, err := io.WriteString(w, method)
		if method == "fail" {
			return errors.New("as asked")
		}
		return err
	}
	// once answers one request, and then reads so many bytes.
	once := func(after int64) func(context.Context, net.Conn) {
		return func(_ context.Context, conn net.Conn) {
			var header requestHeader
			_, _ = readMessage(conn, &header, 0)
			_, _ = (&chunkWriter{conn: conn}).Write([]byte(header.Method))
			_, _ = io.WriteString(conn, "\x00\x00\x00\x00\x00\x00\x00\x02{}")
			_, _ = io.CopyN(io.Discard, conn, after)
		}
	}
	current := func(ctx context.Context, conn net.Conn) { ServeBytes(ctx, conn, answer) }
	for name, c := range map[string]struct {
		serve   func(context.Context, net.Conn)
		methods []string
		dials   int
	}{
		"complete":      {current, []string{"a", "b", "c"}, 1},
		"error":         {current, []string{"a", "fail", "b", "c"}, 2},
		"closed early":  {current, []string{"a", "unread", "b", "c"}, 2},
		"cancelled":     {current, []string{"a", "cancel", "b", "c"}, 2},
		"older release": {once(1), []string{"a", "b", "c"}, 3},
		"silent":        {once(1 << 20), []string{"a", "b"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dials := 0
				client := Client{ClusterID: func() string { return "" }, DialBytes: func(context.Context, string, string) (net.Conn, error) {
					dials++
					near, far := net.Pipe()
					go func() {
						c.serve(t.Context(), far)
						far.Close()
					}()
					return near, nil
				}}
				defer client.CloseIdle()
				for _, method := range c.methods {
					ctx, cancel := context.WithCancel(t.Context())
					r, err := client.Receive(ctx, "id", "address", method)
					if (err != nil) != (method == "fail") {
						t.Fatalf("%s: %v", method, err)
					} else if err != nil {
						cancel()
						continue
					}
					if method != "unread" {
						if got, err := io.ReadAll(r); err != nil || string(got) != method {
							t.Errorf("%s: read %q, error %v", method, got, err)
						}
					}
					if method == "cancel" {
						cancel()
					}
					r.Close()
					r.Close() // must not offer the connection twice
					cancel()  // must not close a connection that was kept
					synctest.Wait()
				}
				if dials != c.dials {
					t.Errorf("%d connections, want %d", dials, c.dials)
				}
			})
		})
	}
}

// record returns what a node sends as its answer.
func record(t *testing.T, answer func(context.Context, string, io.Writer) error) []byte {
	t.Helper()
	near, far := net.Pipe()
	go func() {
		ServeBytes(t.Context(), far, answer)
		far.Close()
	}()
	defer near.Close()
	if err := writeMessage(near, requestHeader{Method: "x"}, nil, 0); err != nil {
		t.Fatal(err)
	}
	var sent bytes.Buffer
	for !bytes.HasSuffix(sent.Bytes(), []byte("}")) { // the end of the answerHeader
		if _, err := io.CopyN(&sent, near, 1); err != nil {
			t.Fatal(err)
		}
	}
	return sent.Bytes()
}

// TestBytesBreakOff cuts a stream after each of its bytes. Only the whole stream may look complete.
func TestBytesBreakOff(t *testing.T) {
	t.Parallel()
	sent := record(t, func(_ context.Context, _ string, w io.Writer) error {
		_, err := w.Write([]byte("data"))
		return err
	})
	for size := range len(sent) + 1 {
		r := replay(sent[:size])
		got, err := io.ReadAll(r)
		if size < len(sent) && !errors.Is(err, io.ErrUnexpectedEOF) || size == len(sent) && (err != nil || string(got) != "data") {
			t.Errorf("after %d of %d bytes: read %q, error %v", size, len(sent), got, err)
		}
	}
	if err := iotest.TestReader(replay(sent), []byte("data")); err != nil {
		t.Error(err)
	}
}

// replay returns a caller's reader that receives the bytes in sent.
func replay(sent []byte) io.Reader {
	near, far := net.Pipe()
	go func() {
		_, _ = readMessage(far, &requestHeader{}, 0)
		_, _ = far.Write(sent)
		far.Close()
	}()
	r, err := Receive(context.Background(), near, "x")
	if err != nil {
		return iotest.ErrReader(err)
	}
	return r
}

// TestBytesStall checks that neither end waits for the other for longer than messageTimeout.
func TestBytesStall(t *testing.T) {
	t.Parallel()
	t.Run("the caller reads nothing", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer near.Close()
			defer far.Close()
			go func() { _ = writeMessage(near, requestHeader{Method: "x"}, nil, 0) }()
			begun := time.Now()
			ServeBytes(t.Context(), far, func(_ context.Context, _ string, w io.Writer) error {
				_, err := w.Write(make([]byte, 2*maxChunk))
				if !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("write: %v, want os.ErrDeadlineExceeded", err)
				}
				return nil
			})
			if took := time.Since(begun); took != messageTimeout {
				t.Errorf("ended after %v, want %v", took, messageTimeout)
			}
		})
	})
	t.Run("the called node sends nothing", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer far.Close()
			go func() { _, _ = readMessage(far, &requestHeader{}, 0) }()
			begun := time.Now()
			if _, err := Receive(t.Context(), near, "x"); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%v, want os.ErrDeadlineExceeded", err)
			}
			if took := time.Since(begun); took != messageTimeout {
				t.Errorf("ended after %v, want %v", took, messageTimeout)
			}
		})
	})
}

// TestBytesAreCancelled checks that a stream that the caller no longer wants ends at both ends.
func TestBytesAreCancelled(t *testing.T) {
	t.Parallel()
	ended := make(chan struct{})
	called := run(t, "127.0.0.1", nil, sending(func(ctx context.Context, _ string, w io.Writer) error {
		_, _ = w.Write(make([]byte, maxChunk+1))
		<-ctx.Done()
		ended <- struct{}{}
		return nil
	}))
	caller := run(t, "127.0.0.2", nil)
	for _, how := range []string{"Close", "context"} {
		ctx, cancel := context.WithCancelCause(t.Context())
		r, err := caller.open(ctx, t, called, "x")
		if err != nil {
			t.Fatal(err)
		}
		if how == "Close" {
			r.Close()
		} else {
			cancel(errors.New("no longer wanted"))
			if _, err := io.ReadAll(r); err == nil || !strings.Contains(err.Error(), "no longer wanted") {
				t.Errorf("read: %v, want the cause", err)
			}
		}
		select {
		case <-ended:
		case <-time.After(patience):
			t.Fatalf("%s: the called node still sends", how)
		}
		cancel(nil)
	}
}
