package livesync

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// A lab is a master and two standbys, d2 and d3, with fake kernels. It is the master's Kernel and Node. Its
// daemon sends nothing unless it is nudged, or until fill.
type lab struct {
	Kernel
	*Sender
	t      *testing.T
	master ipvs.Daemon
	hosts  map[string]*host
	faults []fault.Fault

	severalBuffers bool

	mu       sync.Mutex
	held     [][]byte
	next     uint32 // the last client
	nudges   int
	captured *pipe // nil = no Capture is open
}

// A host is a standby, and its Kernel. lab.mu guards its fields.
type host struct {
	Kernel
	lab      *lab
	receiver *Receiver
	listener *pipe
	clients  map[uint32]bool
	gaps     int

	deaf, firewalled, down bool
	frozen                 bool // it accepts links, and reads nothing
	unplugged              bool // its backup daemon's interface is gone

	behind time.Duration // how long its backup daemon needs to read what has arrived
}

// A pipe is a Capture or a Listener.
type pipe struct {
	messages chan []byte
	closed   chan struct{}
	onClose  func()
}

func newPipe(onClose func()) *pipe {
	return &pipe{make(chan []byte, 4*maxQueued), make(chan struct{}), onClose}
}

func (p *pipe) Next() ([]byte, error) {
	select {
	case m := <-p.messages:
		return bytes.Clone(m), nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}
func (p *pipe) Dropped() (uint64, error) { return 0, nil }
func (p *pipe) Close() error             { p.onClose(); close(p.closed); return nil }

type listener struct{ *pipe }

func (l listener) Next() (syncd.Token, bool, error) {
	for {
		m, err := l.pipe.Next()
		if err != nil {
			return syncd.Token{}, false, err
		}
		streamed := m[19] == 2
		if _, token, nudged := syncd.WithoutNudges(m); nudged {
			return token, streamed, nil
		}
	}
}

func newLab(t *testing.T, iface string, settings ipvs.Sync) *lab {
	table, err := ipvs.Document{Sync: &settings, Services: []ipvs.Service{{
		Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80")), Scheduler: "rr",
	}}}.Table()
	if err != nil {
		t.Fatal(err)
	}
	l := &lab{t: t, master: ipvs.Daemon{State: ipvs.Master, Interface: iface, SyncID: 7}, hosts: map[string]*host{}}
	for _, name := range []string{"d2", "d3"} {
		h := &host{lab: l, clients: map[uint32]bool{}}
		h.receiver = NewReceiver(h, func() ipvs.Daemon { return ipvs.Daemon{State: ipvs.Backup} }, func() { l.do(func() { h.gaps++ }) })
		l.hosts[name] = h
	}
	l.Sender = NewSender(Config{
		Kernel: l, Node: l, Master: func() ipvs.Daemon { return l.master }, Table: func() ipvs.Table { return table },
		Faults:  func() []fault.Fault { return l.faults },
		Serves:  func() bool { return true },
		Changed: func() <-chan struct{} { return nil },
	})
	return l
}

func (l *lab) start() {
	var running sync.WaitGroup
	running.Go(func() { _ = l.Run(l.t.Context()) })
	l.t.Cleanup(running.Wait)
	time.Sleep(2 * time.Second)
}

func (l *lab) do(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// open opens connections, each with a message of its own.
func (l *lab) open(count int) {
	l.do(func() {
		for range count {
			l.next++
			m := syncd.Token{}.Message(7)
			binary.BigEndian.PutUint32(m[32:], l.next)
			m[36] = 10 // the virtual address
			l.held = append(l.held, m)
		}
	})
}

// lacks returns the number of connections that a standby does not have.
func (l *lab) lacks(name string) (n int) {
	l.do(func() { n = int(l.next) - len(l.hosts[name].clients) })
	return n
}

func (l *lab) path(name string) api.SyncPath { return l.Paths()[name[1]-'2'] }

func (l *lab) State() cluster.State {
	return cluster.State{Members: []cluster.Member{
		{ID: "d1", Local: true}, {ID: "w", Witness: true}, {ID: "d2", Name: "d2", Reachable: true}, {ID: "d3", Name: "d3", Reachable: true},
	}}
}

func (l *lab) DialSync(_ context.Context, id string) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.hosts[id]
	if h.down {
		return nil, errors.New("connection refused")
	}
	here, there := net.Pipe()
	if h.frozen {
		return here, nil
	}
	go func() { h.receiver.Serve(l.t.Context(), "d1", there); _ = there.Close() }()
	return here, nil
}

// An alarm is a quiet.Alarm on the fake clock.
type alarm struct{ timer *time.Timer }

func (a alarm) Wait() bool            { <-a.timer.C; return true }
func (a alarm) Reset(d time.Duration) { a.timer.Reset(d) }
func (a alarm) Stop()                 { a.timer.Stop() }

func (l *lab) Alarm() (quiet.Alarm, error) { return alarm{time.NewTimer(0)}, nil }

func (l *lab) Nudger(ipvs.Daemon) (Nudger, error) { return l, nil }
func (l *lab) Ordered() bool                      { return !l.severalBuffers }
func (l *lab) Close() error                       { return nil }

func (l *lab) Needed() (needed bool) {
	l.do(func() { needed = len(l.held) > 0 })
	return needed
}

func (l *lab) Nudge(t syncd.Token, _ bool) error {
	nudge := t.Message(7)
	nudge[19] = 1 // the client port
	l.do(func() {
		l.held = append(l.held, nudge)
		l.nudges++
		l.sendHeld()
	})
	return nil
}

// fill opens a connection that fills the daemon's message, and one more that stays behind.
func (l *lab) fill() {
	l.open(1)
	l.do(l.sendHeld)
	l.open(1)
}

// sendHeld lets the daemon send its records. The caller holds l.mu.
func (l *lab) sendHeld() {
	for _, m := range l.held {
		if l.captured != nil {
			l.captured.messages <- m
		}
		for _, h := range l.hosts {
			if l.master.Interface != syncd.Loopback && !h.deaf {
				h.arrive(m)
			}
		}
	}
	l.held = nil
}

func (l *lab) Capture(ipvs.Daemon) (Capture, error) {
	p := newPipe(func() { l.do(func() { l.captured = nil }) })
	l.do(func() { l.captured = p })
	return p, nil
}

func (h *host) arrive(m []byte) {
	switch {
	case h.firewalled:
	case m[36] == 10:
		h.clients[binary.BigEndian.Uint32(m[32:])] = true
	case h.listener != nil:
		h.listener.messages <- bytes.Clone(m)
	}
}

func (h *host) Index(string) (_ int, err error) {
	h.lab.do(func() {
		if h.unplugged {
			err = errors.New("no such interface")
		}
	})
	return 1, err
}

func (h *host) Injector(ipvs.Daemon) (conns.Daemon, error) { return h, nil }
func (h *host) Close() error                               { return nil }
func (h *host) Send(m []byte) error                        { h.lab.do(func() { h.arrive(m) }); return nil }

func (h *host) Ready(ctx context.Context, size int) error {
	var behind time.Duration
	h.lab.do(func() { behind = h.behind })
	if size == 0 && behind > 0 && !notify.Sleep(ctx, behind) {
		return ctx.Err()
	}
	return nil
}

func (h *host) Listener(ipvs.Daemon) (Listener, error) {
	p := newPipe(func() { h.lab.do(func() { h.listener = nil }) })
	h.lab.do(func() { h.listener = p })
	return listener{p}, nil
}
