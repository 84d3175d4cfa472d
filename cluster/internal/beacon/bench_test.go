package beacon

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	patience = 30 * time.Second
	lease    = 300 * time.Millisecond
)

// A bench has the directors a and b and the router r, whose eth0 are ports of a bridge in sw. Its clock
// advances only with ticks, so a busy machine loses no beacon.
type bench struct {
	t             *testing.T
	prefix        string
	now           time.Duration
	viaGateway    bool
	asksNeighbors bool
	a, b          *director
}

type director struct {
	*Paths
	heard   []Message
	answers int
}

var benches atomic.Int32

func newBench(t *testing.T) *bench {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	b := &bench{t: t, prefix: fmt.Sprintf("beacon%d", benches.Add(1)), now: time.Hour}
	for _, ns := range []string{"sw", "a", "b", "r"} {
		if out, err := exec.Command("ip", "netns", "add", b.prefix+ns).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		t.Cleanup(func() { _ = exec.Command("ip", "netns", "del", b.prefix+ns).Run() })
		b.in(ns, "ip link set lo up; echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad")
	}
	b.in("sw", "ip link add br0 up type bridge mcast_snooping 0")
	for ns, last := range map[string]string{"a": "11", "b": "12", "r": "1"} {
		b.plug(ns, "eth0", "br0")
		b.in(ns, "ip addr add 10.9.0."+last+"/24 dev eth0; ip addr add 2001:db8::"+last+"/64 dev eth0")
	}
	b.in("r", "ip addr add fe80::1/64 dev eth0; echo 1 > /proc/sys/net/ipv4/ip_forward; echo 1 > /proc/sys/net/ipv6/conf/all/forwarding")
	return b
}

// plug connects a new interface to a bridge. Its port is named like a-eth0.
func (b *bench) plug(ns, name, bridge string) {
	b.in("sw", fmt.Sprintf("ip link add %s-%s up master %s type veth peer name %[2]s netns %[4]s%[1]s", ns, name, bridge, b.prefix))
	b.in(ns, "ip link set "+name+" up")
}

func (b *bench) in(ns, script string) string {
	b.t.Helper()
	out, err := exec.Command("ip", "netns", "exec", b.prefix+ns, "sh", "-ec", script).CombinedOutput()
	if err != nil {
		b.t.Fatalf("%s in %s: %v: %s", script, ns, err, out)
	}
	return string(out)
}

func (b *bench) both(script string) { b.t.Helper(); b.in("a", script); b.in("b", script) }

func (b *bench) inside(ns string, do func() error) {
	b.t.Helper()
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
		there, err := netns.GetFromName(b.prefix + ns)
		if err == nil {
			err = netns.Set(there)
			_ = there.Close()
		}
		if err == nil {
			err = do()
		}
		done <- err
	}()
	if err := <-done; err != nil {
		b.t.Fatal(err)
	}
}

// start starts both directors, whose addresses are network followed by 11 and 12.
func (b *bench) start(network string, interfaces ...string) {
	address := func(last string) netip.AddrPort { return netip.AddrPortFrom(netip.MustParseAddr(network+last), 7400) }
	b.a, b.b = b.open("a", address("11"), interfaces), b.open("b", address("12"), interfaces)
	b.a.SetPeer(address("12"))
	b.b.SetPeer(address("11"))
}

func (b *bench) open(ns string, address netip.AddrPort, interfaces []string) *director {
	datagrams, err := peer.NewDatagrams(address, "", keys(1))
	if err != nil {
		b.t.Fatal(err)
	}
	port, d, dir := &peer.Port{Address: address, Datagrams: datagrams, Logger: slog.Default()}, &director{}, b.t.TempDir()
	b.inside(ns, port.Listen)
	b.inside(ns, func() (err error) {
		d.Paths, err = Open(Config{Cluster: "lb", Keys: keys(1), Self: ns, Address: address, DataDir: dir, Interfaces: interfaces, AskNeighbors: b.asksNeighbors, Port: datagrams})
		return err
	})
	var running sync.WaitGroup
	for _, run := range []func(context.Context) error{port.Run, d.Run} {
		running.Go(func() { _ = run(b.t.Context()) })
	}
	b.t.Cleanup(func() { running.Wait(); d.Close() })
	return d
}

func (b *bench) tick() {
	b.now += lease / 6
	for _, d := range []*director{b.a, b.b} {
		heard, gateway := d.Drain(b.now)
		for _, m := range heard {
			if n := len(d.heard); n > 0 && m.Number <= d.heard[n-1].Number {
				b.t.Fatalf("beacon %d after %d", m.Number, d.heard[n-1].Number)
			}
			d.heard = append(d.heard, m)
		}
		if gateway {
			d.answers++
		}
		d.Send(b.now, Message{Beacon: pair.Beacon{Lease: lease}}, b.viaGateway)
	}
	time.Sleep(time.Millisecond) // lets the kernel and Run work
}

// await ticks until got returns want.
func (b *bench) await(want string, got func() string) {
	b.t.Helper()
	for deadline := time.Now().Add(patience); got() != want; b.tick() {
		if time.Now().After(deadline) {
			b.t.Fatalf("got  %s\nwant %s", got(), want)
		}
	}
}

// awaitStatus waits for these paths, each as "NAME" or "NAME: PROBLEM", and then "unheard NAME".
func (b *bench) awaitStatus(d *director, want ...string) {
	b.t.Helper()
	b.await(strings.Join(want, "; "), func() string {
		var lines []string
		status := d.Status(b.now, time.Second)
		for _, p := range status.Paths {
			lines = append(lines, strings.TrimSuffix(p.Name+": "+p.Problem, ": "))
		}
		for _, name := range d.Unheard(b.now, time.Second) {
			lines = append(lines, "unheard "+name)
		}
		return strings.Join(lines, "; ")
	})
}

// awaitAnswer asks the gateway until it answers.
func (b *bench) awaitAnswer(d *director) {
	b.t.Helper()
	d.answers = 0
	b.await("true", func() string { d.AskGateway(b.now); return fmt.Sprint(d.answers > 0) })
}
