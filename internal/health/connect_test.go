package health

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// run starts a prober that ends with the test.
func run(t testing.TB, c Config) *Prober {
	t.Helper()
	p := New(c)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- p.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return p
}

// await returns the results when they satisfy ready.
func await(t testing.TB, p *Prober, ready func([]Result) bool) []Result {
	t.Helper()
	late := time.After(20 * time.Second)
	for {
		changed := p.Changed()
		all, _ := p.Results(0)
		if ready(all) {
			return all
		}
		select {
		case <-changed:
		case <-time.After(10 * time.Millisecond): // for changes that Changed does not announce
		case <-late:
			t.Fatalf("the results after 20 s are %+v, the status is %+v", all, p.Status())
		}
	}
}

// timeWait counts the connections with a server that are in state TIME_WAIT on either side.
func timeWait(t *testing.T, server netip.AddrPort) int {
	t.Helper()
	text, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		t.Fatal("cannot list connections: ", err)
	}
	ip := server.Addr().As4()
	slices.Reverse(ip[:])
	end := fmt.Sprintf("%X:%04X", ip, server.Port())
	count := 0
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 3 && f[3] == "06" && (f[1] == end || f[2] == end) {
			count++
		}
	}
	return count
}

// TestHalfOpen checks that the server program does not notice the probes, and that no
// connection stays in state TIME_WAIT.
func TestHalfOpen(t *testing.T) {
	var accepted atomic.Int32
	address := serveAt(t, "127.0.0.79", func(net.Conn) { accepted.Add(1) })
	check := ipvs.Check{Name: "tcp", TCP: &ipvs.TCPCheck{}, Interval: ipvs.Duration(200 * time.Millisecond), Timeout: short}
	alive, dead := TargetOf(check, ipvs.ServiceKey{}, address), TargetOf(check, ipvs.ServiceKey{}, refusing(t))
	p := run(t, Config{})
	p.Set(Work{Checks: ipvs.Checks{check}, Targets: []Target{alive, dead}})
	for _, r := range await(t, p, func(all []Result) bool { return len(all) == 2 && p.Status().Probes > 20 }) {
		if r.Passing != (r.Target == alive) || !r.Passing && r.Reason != "connection refused" {
			t.Errorf("%v: passing is %v, the reason is %q", r.Target, r.Passing, r.Reason)
		}
	}
	if n := accepted.Load(); n > 2 { // a busy machine may be late
		t.Errorf("the server has accepted %d connections, want none", n)
	}
	if n := timeWait(t, address); n > 0 {
		t.Errorf("%d connections are in state TIME_WAIT, want none", n)
	}
}

// TestNoTimeWait checks the same for probes that send something.
func TestNoTimeWait(t *testing.T) {
	const answer = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
	closes := serveAt(t, "127.0.0.81", reply(answer))
	waits := serveAt(t, "127.0.0.81", func(c net.Conn) { reply(answer)(c); stall(c) })
	for _, check := range []ipvs.Check{{HTTP: &ipvs.HTTPCheck{}}, {TCP: &ipvs.TCPCheck{Send: "x", Expect: "HTTP"}}, {TCP: &ipvs.TCPCheck{}}} {
		for _, server := range []netip.AddrPort{closes, waits} {
			if err := probeAndHangUp(t, check, server); err != nil {
				t.Errorf("%s: %s", check.Kind(), err)
			}
		}
	}
	if n := timeWait(t, closes) + timeWait(t, waits); n > 0 {
		t.Errorf("%d connections are in state TIME_WAIT, want none", n)
	}
}

// TestSilence checks that a server whose queue is full has timed out, on the connector's clock.
func TestSilence(t *testing.T) {
	address := fullServer(t)
	check := ipvs.Check{Name: "tcp", TCP: &ipvs.TCPCheck{}, Interval: short, Timeout: short}
	p := run(t, Config{})
	p.Set(Work{Checks: ipvs.Checks{check}, Targets: []Target{TargetOf(check, ipvs.ServiceKey{}, address)}})
	if r := await(t, p, func(all []Result) bool { return len(all) == 1 })[0]; r.Passing || r.Reason != "timeout after 200ms" {
		t.Errorf("passing is %v, the reason is %q", r.Passing, r.Reason)
	}
}

// fullServer returns an address that answers no SYN, because nobody accepts the connections in its
// queue.
func fullServer(t *testing.T) netip.AddrPort {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	host := [4]byte{127, 0, 0, 82}
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: host}), unix.Listen(fd, 0)); err != nil {
		t.Fatal(err)
	}
	name, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	address := netip.AddrPortFrom(netip.AddrFrom4(host), uint16(name.(*unix.SockaddrInet4).Port))
	for range 3 {
		conn, err := net.DialTimeout("tcp", address.String(), 100*time.Millisecond)
		if err != nil {
			return address
		}
		t.Cleanup(func() { _ = conn.Close() })
	}
	t.Fatal("the queue of the server does not become full")
	return address
}

// TestLateAnswer checks that a server which has answered in time passes, even if the loop looks at
// the answer after the timeout.
func TestLateAnswer(t *testing.T) {
	l, err := newLoop(New(Config{}))
	if err != nil {
		t.Fatal(err)
	}
	defer l.close()
	check := ipvs.Check{Name: "tcp", TCP: &ipvs.TCPCheck{}, Timeout: ipvs.Duration(10 * time.Millisecond)}
	l.apply(Work{Checks: ipvs.Checks{check}, Targets: []Target{TargetOf(check, ipvs.ServiceKey{}, serve(t, stall))}})
	p := l.idle[0]
	l.idle.remove(p)
	l.start(t.Context(), p)
	time.Sleep(p.at - l.now() + time.Millisecond)
	l.turn(t.Context())
	if p.result == nil || !p.result.Passing {
		t.Errorf("the result is %+v", p.result)
	}
}
