package tap

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const patience = 30 * time.Second

// A bench is a tap on a server, and a client.
type bench struct {
	lab.Network
	t              testing.TB
	tap            *Tap
	server, client string
	woken          chan struct{}
}

func newBench(t testing.TB) *bench {
	b := &bench{Network: lab.New(t, "lan"), t: t, woken: make(chan struct{}, 1)}
	b.server, b.client = b.Prefix+"s", b.Prefix+"c"
	b.AddHost(b.server)
	b.AddHost(b.client)
	b.Link("lan", b.server, "eth0", nil, "10.9.0.100/24", "10.9.0.101/24", "2001:db8::100/64")
	b.Link("lan", b.client, "eth0", nil, "10.9.0.60/24", "2001:db8::60/64")

	b.tap = loadAsTheUnit(t)
	t.Cleanup(b.tap.Close)
	b.listen()
	return b
}

func (b *bench) listen() {
	b.Do(b.server, func() error {
		return b.tap.Listen(func() {
			select {
			case b.woken <- struct{}{}:
			default:
			}
		})
	})
}

// loadAsTheUnit loads the program with the capabilities of the systemd unit, for which the verifier is stricter.
func loadAsTheUnit(t testing.TB) *Tap {
	var tap *Tap
	done := make(chan error)
	go func() {
		// The thread ends with the goroutine.
		runtime.LockOSThread()
		sets := [2]unix.CapUserData{{Effective: 1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_NET_RAW}, {Effective: 1 << (unix.CAP_BPF - 32)}}
		sets[0].Permitted, sets[1].Permitted = sets[0].Effective, sets[1].Effective
		err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
		if err == nil {
			tap, err = Load(7)
		}
		done <- err
	}()

	err := <-done
	if refusal, ok := errors.AsType[*ebpf.VerifierError](err); ok {
		t.Fatalf("%+v", refusal)
	} else if err != nil {
		t.Fatal(err)
	}
	return tap
}

func (b *bench) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// serve watches a port, and gives its connections to handle.
func (b *bench) serve(at netip.AddrPort, handle func(net.Conn)) {
	listener := lab.Open(b.Network, b.server, func() (net.Listener, error) { return net.Listen("tcp", at.String()) })
	go lab.Accept(listener, handle)
	b.must(b.tap.Watch(at))
}

func (b *bench) dial(host string, to netip.AddrPort) *net.TCPConn {
	b.t.Helper()
	conn, err := lab.Dial(host, net.Dialer{Timeout: patience}, to.String())
	b.must(err)
	b.must(conn.SetDeadline(time.Now().Add(patience)))
	b.t.Cleanup(func() { conn.Close() })
	return conn.(*net.TCPConn)
}

// ask sends a request, and reads until the server hangs up.
func (b *bench) ask(host string, to netip.AddrPort) {
	conn := b.dial(host, to)
	_, err := conn.Write([]byte("hello"))
	b.must(err)
	_, _ = io.ReadAll(conn)
	conn.Close()
}

func answer(conn net.Conn) {
	_, _ = conn.Read(make([]byte, 100))
	_, _ = conn.Write([]byte("welcome"))
}

// collect returns the samples as they would be after that time.
func (b *bench) collect(later time.Duration) (list []Sample) {
	b.tap.Collect(time.Now().Add(later), func(s Sample) { list = append(list, s) })
	return list
}

// expect waits until the only sample is heading for an outcome, and returns it when its time is over.
func (b *bench) expect(outcome rule.Outcome) Sample {
	b.t.Helper()
	var got rule.Outcome
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		for _, s := range b.tap.memory.slots {
			if got, _ = s.judge(s.began); s.tag != 0 && got == outcome {
				list := b.collect(time.Minute)
				if last := list[len(list)-1]; last.Outcome != outcome || last.Pending || len(b.collect(time.Minute)) > 0 {
					b.t.Fatalf("samples %+v, want the outcome %d", list, outcome)
				}
				return list[len(list)-1]
			}
		}
	}
	b.t.Fatalf("no sample has the outcome %d", outcome)
	return Sample{}
}

func TestKernelOutcomes(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	b := newBench(t)
	for _, family := range [][2]string{{"10.9.0.100", "10.9.0.60"}, {"2001:db8::100", "2001:db8::60"}} {
		port := func(n uint16) netip.AddrPort { return netip.AddrPortFrom(netip.MustParseAddr(family[0]), n) }
		b.must(b.tap.Watch(port(0)))

		began := time.Now()
		b.serve(port(80), answer)
		b.ask(b.client, port(80))
		s := b.expect(rule.Replied)
		totals := b.tap.Totals(port(80))
		completed, replied := totals.Completed, totals.Replied
		if totals.NewlyCompleted != 1 || totals.NewlyReplied != 1 || !s.Asked || s.Greeted {
			t.Errorf("the first client is %+v, and the totals are %+v", s, totals)
		}
		if s.To != port(80) || s.From.Addr().String() != family[1] || s.Standing != rule.Stranger {
			t.Errorf("the first client is %+v", s)
		}
		if early := began.Add(-time.Second); s.At.Before(early) || completed.Before(early) || replied.Before(completed) || replied.After(time.Now().Add(time.Second)) {
			t.Errorf("began %s, answered %s, completed %s, replied %s", began, s.At, completed, replied)
		}

		b.ask(b.client, port(80))
		if again := b.expect(rule.Replied); again.Standing != rule.HadReplies || again.Client != s.Client {
			t.Errorf("its second connection is %+v", again)
		}
		if totals := b.tap.Totals(port(80)); totals.NewlyCompleted+totals.NewlyReplied > 0 {
			t.Errorf("it counts as new: %+v", totals)
		}

		// Nobody has said that this port exists.
		if _, err := lab.Dial(b.client, net.Dialer{Timeout: patience}, port(81).String()); err == nil {
			t.Fatal("a closed port accepts connections")
		}
		if refused := b.expect(rule.Lost); refused.Standing != rule.Stranger || refused.Repeated {
			t.Errorf("the refused connection is %+v", refused)
		}

		b.serve(port(82), func(conn net.Conn) { _, _ = conn.Read(make([]byte, 100)) })
		b.ask(b.client, port(82))
		b.expect(rule.HungUp)

		b.serve(port(83), func(conn net.Conn) { _, _ = io.ReadAll(conn) })
		_, err := b.dial(b.client, port(83)).Write([]byte("hello"))
		b.must(err)
		b.expect(rule.Waiting)

		b.serve(port(84), func(conn net.Conn) { _, _ = io.ReadAll(conn) })
		b.dial(b.client, port(84)).Close()
		b.expect(rule.Connected)

		b.serve(port(85), func(conn net.Conn) { _, _ = conn.Write([]byte("welcome")); answer(conn) })
		conn := b.dial(b.client, port(85))
		_, err = conn.Read(make([]byte, 100))
		b.must(err)
		_, err = conn.Write([]byte("hello"))
		b.must(err)
		_, _ = io.ReadAll(conn)
		if s := b.expect(rule.Replied); !s.Greeted {
			t.Errorf("the greeted connection is %+v", s)
		}
	}
}

func TestKernelLateReply(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	b, at := newBench(t), netip.MustParseAddrPort("10.9.0.100:80")
	release := make(chan struct{})
	b.serve(at, func(conn net.Conn) { <-release; answer(conn) })
	conn := b.dial(b.client, at)
	_, err := conn.Write([]byte("hello"))
	b.must(err)

	hasAsked := func(s slot) bool { return s.tag != 0 && s.asked != 0 }
	for deadline := time.Now().Add(patience); !slices.ContainsFunc(b.tap.memory.slots[:], hasAsked); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the request is not seen")
		}
	}
	if list := append(b.collect(rule.ReplyPatience), b.collect(rule.ReplyPatience)...); len(list) != 1 || list[0].Outcome != rule.Waiting {
		t.Errorf("before the reply, the samples are %+v", list)
	}

	close(release)
	_, _ = io.ReadAll(conn)
	conn.Close()
	if s := b.expect(rule.Replied); !s.Late {
		t.Errorf("the reply is %+v", s)
	}
}

func TestKernelAnswers(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	b := newBench(t)
	b.Run(b.server, "nft", `table inet odd { chain out { type filter hook postrouting priority 0; tcp sport 82 drop; tcp sport 85 tcp ackseq set 1; }; }`)
	b.Run(b.client, "nft", `table inet odd { chain in { type filter hook input priority 0; tcp sport 83 drop; tcp sport 84 tcp flags psh drop; }; }`)
	abort := func(conn net.Conn) {
		_, _ = conn.Read(make([]byte, 100))
		_ = conn.(*net.TCPConn).SetLinger(0)
	}

	for _, address := range []string{"10.9.0.100", "2001:db8::100"} {
		port := func(n uint16) netip.AddrPort { return netip.AddrPortFrom(netip.MustParseAddr(address), n) }
		b.must(b.tap.Watch(port(0)))
		b.serve(port(80), abort)
		b.serve(port(82), answer)
		b.serve(port(83), answer)
		b.serve(port(85), answer)
		b.serve(port(84), func(conn net.Conn) { abort(conn); _, _ = conn.Write([]byte("welcome")) })

		for _, c := range []struct {
			port    uint16
			watched bool
			outcome rule.Outcome
			want    rule.Answer
		}{
			{80, false, rule.Waiting, rule.Unseen},
			{81, false, rule.Lost, rule.Unseen},
			{80, true, rule.Waiting, rule.Reset},
			{81, true, rule.Lost, rule.Reset},
			{82, true, rule.Lost, rule.Missing},
			{83, true, rule.Lost, rule.Sent},
			{84, true, rule.Waiting, rule.Finished},
			{85, true, rule.Lost, rule.Missing},
		} {
			b.must(b.tap.WatchAnswers(c.watched))
			if c.outcome == rule.Waiting {
				// The reset ends the read, so all answers have been sent.
				b.ask(b.client, port(c.port))
			} else if _, err := lab.Dial(b.client, net.Dialer{Timeout: 500 * time.Millisecond}, port(c.port).String()); err == nil {
				t.Fatalf("%s accepts connections", port(c.port))
			}
			if s := b.expect(c.outcome); s.Answer != c.want {
				t.Errorf("%s, watched: %t: the answer is %d, want %d", port(c.port), c.watched, s.Answer, c.want)
			}
		}
	}
}

// A client resets an answer that does not fit its SYN, as one that a middlebox has damaged.
func TestKernelStrayResetIsNoHandshake(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	b := newBench(t)
	at := netip.MustParseAddrPort("10.9.0.100:80")
	b.serve(at, answer)
	b.Run(b.client, "nft", `table ip odd { chain out { type filter hook output priority 0
		tcp flags syn tcp sequence set 1000; tcp flags rst tcp sequence set 1000000; }; }`)

	if _, err := lab.Dial(b.client, net.Dialer{Timeout: 200 * time.Millisecond}, at.String()); err == nil {
		t.Fatal("the client is served")
	}
	b.expect(rule.Lost)
}

// A server repeats its answer for half a minute. If the way back is mended meanwhile, a client that has given up resets it.
func TestKernelResetOfALateAnswerIsNoHandshake(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	b := newBench(t)
	at := netip.MustParseAddrPort("10.9.0.100:80")
	b.serve(at, answer)
	b.Run(b.client, "nft", `table ip odd { chain in { type filter hook input priority 0; tcp sport 80 drop; }; }`)
	if _, err := lab.Dial(b.client, net.Dialer{Timeout: 200 * time.Millisecond}, at.String()); err == nil {
		t.Fatal("the client is served")
	}
	b.Run(b.client, "nft", "delete table ip odd")

	isReset := func(s slot) bool { return s.tag != 0 && s.answered != 0 }
	for deadline := time.Now().Add(patience); !slices.ContainsFunc(b.tap.memory.slots[:], isReset); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the client sends no reset")
		}
	}

	if !b.tap.Totals(at).Completed.IsZero() {
		t.Error("the reset counts as a handshake")
	}
	if list := b.collect(time.Minute); len(list) != 1 || list[0].Outcome != rule.Lost {
		t.Errorf("the samples are %+v", list)
	}
}

func TestKernelOnlyClientsCount(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	b := newBench(t)
	watched, other := netip.MustParseAddrPort("10.9.0.100:80"), netip.MustParseAddrPort("10.9.0.101:80")
	b.serve(watched, answer)
	b.serve(other, answer)
	b.tap.Unwatch(other)
	if !b.tap.Sleep() {
		t.Fatal("an idle tap does not sleep")
	}

	b.ask(b.server, watched)
	b.ask(b.client, other)
	if !b.tap.Totals(watched).Completed.IsZero() || len(b.collect(0)) > 0 || len(b.woken) > 0 {
		t.Error("the host's own connection, or one to another address, has counted")
	}

	b.ask(b.client, watched)
	select {
	case <-b.woken:
	case <-time.After(patience):
		t.Fatal("a client does not wake the reader")
	}
	known := b.expect(rule.Replied)

	// Another director has only the id.
	clear(b.tap.memory.clients[:])
	b.ask(b.client, watched)
	if s := b.expect(rule.Replied); s.Standing != rule.Stranger {
		t.Errorf("a forgotten client is %+v", s)
	}
	clear(b.tap.memory.clients[:])
	b.tap.Know([]rule.Client{{ID: known.Client, Standing: rule.Known}})
	b.ask(b.client, watched)
	if s := b.expect(rule.Replied); s.Standing != rule.Known {
		t.Errorf("an inherited client is %+v", s)
	}
}
