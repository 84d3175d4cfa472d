package peer

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const patience = 20 * time.Second

// A node is a running port. It echoes the body of each request.
type node struct {
	*Port
	address string
	log     *lockedBuffer
}

// run runs a port on a free TCP port of that IP address. The node's id is its IP address.
func run(t *testing.T, ip string, shared *secret.Secret, tweaks ...func(*Port)) *node {
	t.Helper()
	n := &node{log: &lockedBuffer{}}
	n.Port = &Port{
		Address: netip.AddrPortFrom(netip.MustParseAddr(ip), 0),
		Self:    func() Preface { return Preface{Cluster: "lb", ID: ip, Address: n.address} },
		Refuse:  func(Preface) string { return "" },
		Known:   func(netip.Addr) bool { return false },
		Serve: func(ctx context.Context, conn net.Conn, _ Preface) {
			ServeRequests(ctx, conn, func(_ context.Context, r Request) ([]byte, error) { return r.Body, nil })
		},
		Logger: slog.New(slog.NewTextHandler(n.log, nil)),
	}
	if shared != nil {
		var err error
		if n.TLS, err = shared.TLS(); err != nil {
			t.Fatal(err)
		}
	}
	for _, tweak := range tweaks {
		tweak(n.Port)
	}
	if err := n.Listen(); err != nil {
		t.Fatal(err)
	}
	n.address = n.listener.Addr().String()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	return n
}

// ask sends a request from one node to another on a new connection.
func (n *node) ask(t *testing.T, to *node) error {
	t.Helper()
	client := Client{
		Dial: func(ctx context.Context, id, address string) (net.Conn, error) {
			return n.Dial(ctx, StreamRequest, id, address)
		},
		ClusterID: func() string { return "" },
	}
	defer client.CloseIdle()
	got, err := client.Do(t.Context(), to.Self().ID, to.address, Request{Method: "echo", Body: []byte("x")})
	if err == nil && string(got) != "x" {
		t.Errorf("answer %q, want %q", got, "x")
	}
	return err
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s", patience, what)
		}
	}
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// A holdingListener delays the deadlines of callers from 127.0.0.100 upwards until held ends. On a busy machine, the first
// of them would otherwise be disconnected before the last has come.
type holdingListener struct {
	net.Listener
	held context.Context
}

func (l holdingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil && remoteIP(conn).As4()[3] >= 100 {
		conn = heldConn{conn, l.held}
	}
	return conn, err
}

type heldConn struct {
	net.Conn
	held context.Context
}

func (c heldConn) SetDeadline(t time.Time) error {
	<-c.held.Done()
	return c.Conn.SetDeadline(t)
}

// TestConnectionLimits opens more silent connections than the port accepts. Known nodes still
// get in, and silent callers are disconnected after a while.
func TestConnectionLimits(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	t.Parallel()
	const known, unknown = "127.0.0.2", "127.0.0.3"
	held, release := context.WithCancel(t.Context())
	defer release()
	n := run(t, "127.0.0.1", nil, func(p *Port) {
		p.Known = func(ip netip.Addr) bool { return ip.String() == known }
		p.listen = func(_ context.Context, network, address string) (net.Listener, error) {
			l, err := net.Listen(network, address)
			return holdingListener{l, held}, err
		}
	})
	for host := 100; host < 100+maxConns/maxConnsPerIP+1; host++ {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(host))}}
		for range maxConnsPerIP + 5 {
			conn, err := dialer.DialContext(t.Context(), "tcp", n.address)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
		}
	}
	open := func() (total, most int) {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, count := range n.perIP {
			most = max(most, count)
		}
		return len(n.accepted), most
	}
	eventually(t, "the port is full", func() bool { total, _ := open(); return total == maxConns })
	if _, most := open(); most != maxConnsPerIP {
		t.Errorf("%d connections from one address, want %d", most, maxConnsPerIP)
	}
	if err := run(t, known, nil).ask(t, n); err != nil {
		t.Errorf("request from a known address: %v", err)
	}
	if err := run(t, unknown, nil).ask(t, n); !errors.Is(err, ErrNotSent) {
		t.Errorf("request from an unknown address: %v, want ErrNotSent", err)
	}
	release()
	eventually(t, "silent callers are disconnected", func() bool { total, _ := open(); return total == 0 })
}

// TestRefusal checks that a caller learns why it is refused.
func TestRefusal(t *testing.T) {
	t.Parallel()
	n := run(t, "127.0.0.1", nil, func(p *Port) {
		p.Refuse = func(from Preface) string {
			if from.Cluster != "lb" || from.ID != "127.0.0.2" || from.Stream != StreamRequest {
				return "wrong preface"
			}
			return ""
		}
	})
	caller := run(t, "127.0.0.2", nil)
	if err := caller.ask(t, n); err != nil {
		t.Errorf("good preface: %v", err)
	}
	for range 2 {
		if _, err := caller.Dial(t.Context(), StreamRaft, "", n.address); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "wrong preface") {
			t.Errorf("wrong preface: %v, want ErrRefused with the reason", err)
		}
	}
	for _, log := range []*lockedBuffer{n.log, caller.log} {
		eventually(t, "a log line", func() bool { return strings.Contains(log.String(), "wrong preface") }) // the called node answers first
		if got := strings.Count(log.String(), "wrong preface"); got != 1 {
			t.Errorf("%d log lines about one reason, want 1:\n%s", got, log)
		}
	}
	if _, err := caller.Dial(t.Context(), StreamRequest, "127.0.0.3", n.address); !errors.Is(err, ErrRefused) {
		t.Errorf("a node with another id: %v, want ErrRefused", err)
	}
	caller.Close()
	if _, err := caller.Dial(t.Context(), StreamRequest, "", n.address); !errors.Is(err, net.ErrClosed) {
		t.Errorf("dial after Close: %v, want net.ErrClosed", err)
	}
}

// TestOtherProtocols checks that the port does not answer callers that speak anything else.
func TestOtherProtocols(t *testing.T) {
	t.Parallel()
	n := run(t, "127.0.0.1", nil)
	for name, data := range map[string][]byte{
		"HTTP":     []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
		"too long": binary.BigEndian.AppendUint16([]byte(magic), maxPreface+1),
	} {
		conn, err := net.Dial("tcp", n.address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Write(data); err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(conn); len(got) > 0 {
			t.Errorf("%s: answered with %q", name, got)
		}
	}
}
