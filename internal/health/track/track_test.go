package track

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeHost is a fake host.
type fakeHost struct {
	mu      sync.Mutex
	links   []net.Interface
	err     error // of the list of interfaces, and of looks
	problem string
	looks   int
	wake    notify.Ping
	changed notify.Ping // nil = no goroutine has subscribed to link changes
}

func (h *fakeHost) flags(name string) (net.Flags, bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, link := range h.links {
		if link.Name == name {
			return link.Flags, true, h.err
		}
	}
	return 0, false, h.err
}

func (h *fakeHost) subscribe(_ context.Context, changed notify.Ping) error {
	h.change(func() { h.changed = changed })
	return nil
}

func (h *fakeHost) look(context.Context) (string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.looks++
	return h.problem, h.err
}

func (h *fakeHost) close() {}

func (h *fakeHost) change(do func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	do()
}

func messages(t *Tracker) string {
	var all []string
	for _, f := range t.Faults() {
		all = append(all, f.Message)
	}
	return strings.Join(all, "; ")
}

// run runs a tracker until the test ends, and returns a function that compares its faults.
func run(t *testing.T, tracker *Tracker) (expect func(what, want string)) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- tracker.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return func(what, want string) {
		t.Helper()
		synctest.Wait()
		if got := messages(tracker); got != want {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
}

func TestInterfaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const well = net.FlagUp | net.FlagRunning
		h := &fakeHost{links: []net.Interface{{Name: "eth0", Flags: well}, {Name: "eth1", Flags: well}}}
		tracker := New(Config{Objects: []Object{{Interface: "eth1"}, {Interface: "eth0"}, {Interface: "eth1"}}})
		tracker.flags, tracker.subscribe = h.flags, h.subscribe
		expect := run(t, tracker)
		expect("at first", "")
		h.change(func() { h.links[1].Flags = net.FlagUp })
		h.changed.Send()
		time.Sleep(listPause)
		expect("no carrier", "interface eth1 has no carrier")
		first := tracker.Faults()[0]
		if first.Code != fault.TrackedInterface || first.Object != "eth1" || first.Interface != "eth1" {
			t.Errorf("%+v is not a fault of eth1", first)
		}
		h.change(func() { h.links[1].Flags, h.links[0].Name = 0, "eth9" })
		h.changed.Send()
		time.Sleep(listPause)
		expect("both", "interface eth1 is switched off; there is no interface eth0")
		if got := tracker.Faults()[0].Since; got != first.Since {
			t.Errorf("the fault began at %v, and then at %v", first.Since, got)
		}
		h.change(func() { h.err = errors.New("no") })
		h.changed.Send()
		time.Sleep(listPause)
		expect("interfaces cannot be listed", "interface eth1 is switched off; "+
			"the state of interface eth0 is unknown: no; the state of interface eth1 is unknown: no; there is no interface eth0")
		h.change(func() { h.err, h.links[1].Flags, h.links[0].Name = nil, well, "eth0" })
		h.changed.Send()
		time.Sleep(listPause)
		expect("repaired", "")
		h.change(func() { h.links[0].Flags = 0 })
		time.Sleep(listEvery)
		expect("a change without a notification", "interface eth0 is switched off")
	})
}

// TestWatch checks how many checks a decision takes, and that a change is seen at once.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &fakeHost{}
		tracker := New(Config{Objects: []Object{{Process: "haproxy", Check: ipvs.Check{Rise: 2}}}})
		tracker.look = func(_ Object, wake notify.Ping) looker { h.wake = wake; return h }
		expect := run(t, tracker)
		expect("at first", "")
		time.Sleep(time.Second + time.Second/2) // between two checks
		h.change(func() { h.problem = "gone" })
		expect("not looked yet", "")
		h.wake.Send()
		expect("a death", "gone")
		if f := tracker.Faults()[0]; f.Code != fault.TrackedProcess || f.Lag != minPause || f.Object != "process haproxy" || f.Subject != (fault.Subject{Tracked: "process haproxy"}) {
			t.Errorf("%+v is not a fault of a process", f)
		}
		time.Sleep(time.Second) // longer than a restart
		h.change(func() { h.problem = "" })
		time.Sleep(time.Second)
		expect("one success", "gone")
		time.Sleep(time.Second)
		expect("two", "")
		h.change(func() { h.err = errors.New("no /proc") })
		time.Sleep(time.Second)
		expect("unknown", "the state of process haproxy is unknown: no /proc")
		if f := tracker.Faults()[0]; f.Code != fault.TrackedUnknown {
			t.Errorf("%+v is not an unknown state", f)
		}
		h.change(func() { h.err = nil })
		time.Sleep(time.Second)
		expect("known again", "")

		h.change(func() { h.looks = 0 })
		for range 1000 {
			h.wake.Send()
			time.Sleep(time.Millisecond)
		}
		h.change(func() {
			if h.looks > 25 {
				t.Errorf("a constantly changing process was polled %d times in one second", h.looks)
			}
		})
	})
}

// TestProbes checks the faults of probed objects: their messages, and when they clear.
func TestProbes(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	address := netip.MustParseAddrPort(listener.Addr().String())
	timing := ipvs.Check{Interval: ipvs.Duration(200 * time.Millisecond), Rise: 1, Fall: 1}
	tcp, exec := timing, timing
	tcp.TCP, exec.Exec = &ipvs.TCPCheck{}, &ipvs.ExecCheck{Run: "[/bin/check]"}
	tracker := New(Config{Objects: []Object{{Check: tcp, Address: address}, {Check: exec}}})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- tracker.Run(ctx) }()
	defer func() { cancel(); <-done }()
	const unknown = "the state of command /bin/check is unknown: this director runs no commands for health checks"
	await(t, tracker, unknown)
	listener.Close()
	await(t, tracker, "tcp "+address.String()+" fails: connection refused; "+unknown)
	if f := tracker.Faults()[0]; f.Code != fault.TrackedCheck || f.Lag != time.Duration(tcp.Interval) {
		t.Errorf("%+v is not a fault of a check", f)
	}
	if listener, err = net.Listen("tcp", address.String()); err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	await(t, tracker, unknown)
}

// await waits until the messages of all faults are as given.
func await(t *testing.T, tracker *Tracker, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for messages(tracker) != want {
		select {
		case <-ctx.Done():
			t.Fatalf("%q, want %q", messages(tracker), want)
		case <-tick.C:
		}
	}
}

// TestGateway pins the timing of a gateway: three lost pings in a row, one a second.
func TestGateway(t *testing.T) {
	o := Object{Check: ipvs.Check{Ping: &ipvs.PingCheck{}}, Address: netip.MustParseAddrPort("10.9.0.1:0")}.withDefaults()
	if c := o.Check; c.Interval != c.Retry || c.Timeout != c.Interval || c.Interval != ipvs.Duration(time.Second) || c.Fall != 3 || c.Rise != 1 {
		t.Errorf("%+v", c)
	}
	if got := o.failure("timeout after 1s"); got != "gateway 10.9.0.1 does not answer" || o.code() != fault.TrackedGateway {
		t.Error(got, o.code())
	}
}
