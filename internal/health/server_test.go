package health

import (
	"context"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// serve answers each TCP connection to a port of its own, until the test ends.
func serve(t testing.TB, answer func(net.Conn)) netip.AddrPort {
	t.Helper()
	return serveAt(t, "127.0.0.77", answer)
}

func serveAt(t testing.TB, host string, answer func(net.Conn)) netip.AddrPort {
	t.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var open []net.Conn
	var group sync.WaitGroup
	group.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			mu.Lock()
			open = append(open, conn)
			mu.Unlock()
			group.Go(func() {
				defer conn.Close()
				answer(conn)
			})
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		mu.Lock()
		for _, conn := range open {
			_ = conn.Close()
		}
		mu.Unlock()
		group.Wait()
	})
	return listener.Addr().(*net.TCPAddr).AddrPort()
}

// refusing returns an address on which nothing is listening.
func refusing(t testing.TB) netip.AddrPort {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.78:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	return listener.Addr().(*net.TCPAddr).AddrPort()
}

// The ways in which a server misbehaves. Each ends when the connection does.

func stall(c net.Conn) { _, _ = io.Copy(io.Discard, c) }

// drip sends text, one byte every 20 ms.
func drip(text string) func(net.Conn) {
	return func(c net.Conn) {
		for i := 0; ; i = (i + 1) % len(text) {
			if _, err := c.Write([]byte{text[i]}); err != nil {
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
}

// flood sends a text and then others forever.
func flood(first, more string) func(net.Conn) {
	return func(c net.Conn) {
		_, err := io.WriteString(c, first)
		for more = strings.Repeat(more, 1000); err == nil; {
			_, err = io.WriteString(c, more)
		}
	}
}

// reply waits for a request and then sends text.
func reply(text string) func(net.Conn) {
	return func(c net.Conn) {
		_, _ = c.Read(make([]byte, 4096))
		_, _ = io.WriteString(c, text)
	}
}

// probeCase is a server and what a check says about it.
type probeCase struct {
	name   string
	check  ipvs.Check
	server netip.AddrPort
	want   string // the reason, or its beginning with "..."; "" = passes
}

func (c probeCase) run(t *testing.T, p *Prober) {
	t.Helper()
	t.Run(c.name, func(t *testing.T) {
		t.Helper()
		t.Parallel()
		c.check.Name = "test"
		if err := c.check.Validate(); err != nil {
			t.Fatal(err)
		}
		if c.check.Timeout == 0 {
			c.check.Timeout = ipvs.Duration(30 * time.Second)
		}
		trace := p.Once(context.Background(), c.check, TargetOf(c.check, ipvs.ServiceKey{}, c.server))
		begin, isPrefix := strings.CutSuffix(c.want, "...")
		if trace.Reason != c.want && (!isPrefix || !strings.HasPrefix(trace.Reason, begin)) || trace.Passing != (c.want == "") {
			t.Errorf("the reason is %q, want %q; the steps are %+v", trace.Reason, c.want, trace.Steps)
		}
		if len(trace.Reason) > maxReason {
			t.Errorf("the reason has %d bytes, the limit is %d", len(trace.Reason), maxReason)
		}
	})
}

// short is a timeout for servers that do not answer in time.
const short = ipvs.Duration(200 * time.Millisecond)

// ample is a timeout that ends a probe, but only after a server on a busy machine has given its wrong answer.
const ample = ipvs.Duration(5 * time.Second)
