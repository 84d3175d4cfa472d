package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
)

// atRate calls do so many times a second, with the number of the call. It catches up after a delay.
func atRate(ctx context.Context, rate int, do func(i int)) (calls int) {
	for began := time.Now(); ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
		for due := int(time.Since(began).Seconds() * float64(rate)); calls < due && ctx.Err() == nil; calls++ {
			do(calls)
		}
	}
	return calls
}

// lasting returns a context that ends after d.
func (l *lab) lasting(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(l.t.Context(), d)
	l.t.Cleanup(cancel)
	return ctx
}

// A bottleneck is one direction of each director's link, which carries 10 Mbit/s.
type bottleneck struct {
	inward bool
	queue  string // the arguments of tc
}

var (
	outwardDefault = bottleneck{false, "pfifo_fast"}     // the kernel's default, which has priorities
	inwardFIFO     = bottleneck{true, "pfifo limit 360"} // 400 ms, as in a switch that ignores marks
)

// narrowLinks are the bottlenecks of a lab.
type narrowLinks struct {
	bottleneck
	send map[*node]func() // one frame
	tc   map[*node]func(arguments string) string
}

// narrow adds the bottlenecks. The kernel drops packets while a queue is replaced, so this precedes the measurement.
func (b bottleneck) narrow(o *lab) {
	o.t.Helper()
	const size = 1400
	send, tc := map[*node]func(){}, map[*node]func(string) string{}
	o.links = narrowLinks{b, send, tc}
	for _, n := range o.nodes {
		host, device, to := n.ns, "eth0", o.net().MAC(o.net().Switch(), n.ns)
		if b.inward {
			host, device, to = o.net().Switch(), n.ns, o.net().MAC(n.ns, "eth0")
		}
		tc[n] = func(line string) string {
			return o.runIn(host, "tc", strings.Fields(strings.Replace(line, "DEV", "dev "+device, 1))...)
		}
		tc[n]("qdisc add DEV root handle 1: htb default 2")
		tc[n]("filter add DEV parent 1: protocol ip u32 match ip protocol 1 0xff flowid 1:0") // the probe is not queued
		tc[n]("class add DEV parent 1: classid 1:2 htb rate 10mbit")
		tc[n]("qdisc add DEV parent 1:2 " + b.queue)

		frame := slices.Concat(to, []byte{2, 0, 0, 0, 0, 61, 0x88, 0xb6}, make([]byte, size-14)) // the far end drops this EtherType
		fd := o.net().PacketSocket(host, device, unix.SOCK_RAW|unix.SOCK_NONBLOCK, 0)
		o.t.Cleanup(func() { _ = unix.Close(fd) })
		send[n] = func() { _, _ = unix.Write(fd, frame) }
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 16<<20); err != nil { // more than the queue holds
			o.t.Fatal(err)
		}
	}
}

// fillLink offers the narrow link of the serving director twice its rate, until the returned function is called. That
// fails the test unless frames have had to wait.
func (l *lab) fillLink() (end func()) {
	const rate = 1800 // frames a second
	ctx, cancel := context.WithCancel(l.t.Context())
	var sender sync.WaitGroup
	l.t.Cleanup(sender.Wait)
	last := l.serving()
	sender.Go(func() {
		atRate(ctx, rate, func(int) {
			if n := l.node(l.probe.owner()); n != nil {
				last = n
			} else if !l.links.inward {
				return // a shut fence forwards nothing
			}
			l.links.send[last]()
		})
	})
	return func() {
		l.t.Helper()
		cancel()
		sender.Wait()
		waits := 0
		for _, n := range l.nodes {
			var queues []struct{ Overlimits int }
			must(l.t, json.Unmarshal([]byte(l.links.tc[n]("-s -j qdisc show DEV root")), &queues))
			waits += queues[0].Overlimits
		}
		if waits == 0 {
			l.t.Error("no link was full")
		}
	}
}

func fullLink(d time.Duration) func(*lab) {
	return func(o *lab) {
		defer o.fillLink()()
		time.Sleep(d)
	}
}

// framesFrom and framesTo match all frames of a director but those of the probe, for lab.drop.
func (l *lab) framesFrom(n *node) string {
	return fmt.Sprintf("iifname %s oifname != %sc1", n.ns, l.prefix)
}

func (l *lab) framesTo(n *node) string {
	return fmt.Sprintf("oifname %s iifname != %sc1", n.ns, l.prefix)
}

// loseShare drops that many percent of the frames to and from the active director.
func (l *lab) loseShare(percent int) (mend func()) {
	some := fmt.Sprint(" numgen random mod 100 < ", percent)
	return l.drop(l.framesFrom(l.active)+some, l.framesTo(l.active)+some)
}

func loseFrames(o *lab) {
	defer o.loseShare(40)()
	time.Sleep(40 * time.Second)
}

// deafen drops all frames to the active director, for 6 s.
func deafen(o *lab) {
	defer o.drop(o.framesTo(o.active))()
	time.Sleep(6 * time.Second)
}

// victims chooses the directors that stall.
type victims func(o *lab) []*node

func theActive(o *lab) []*node   { return []*node{o.serving()} }
func theStandbys(o *lab) []*node { return o.others(o.serving()) }
func allNodes(o *lab) []*node    { return o.nodes }

// stall stops the programs of some directors, but not their kernels.
func (l *lab) stall(who victims, d time.Duration) {
	nodes := who(l)
	l.signal(syscall.SIGSTOP, nodes...)
	time.Sleep(d)
	l.signal(syscall.SIGCONT, nodes...)
}

// stalling stalls some directors for a second, and then lets 4 s pass, so many times.
func stalling(who victims, times int) func(*lab) {
	return func(o *lab) {
		for range times {
			o.stall(who, time.Second)
			time.Sleep(4 * time.Second)
		}
	}
}

func loseHost(o *lab) {
	o.net().Cable(o.active.ns, false)
	o.probe.awaitOwner(o, o.active.name)
}

// applyLargeTable commits 10,000 real servers. The kernels need not accept them.
func applyLargeTable(o *lab) {
	if _, err := o.active.client().Write(o.lasting(patience), api.Write{Replace: sizedTable(1000, 10), Wait: api.WaitNone, AllowDeletes: new(100)}); err != nil {
		o.t.Fatal(err)
	}
	time.Sleep(4 * time.Second)
	o.active = o.node(o.probe.awaitOwner(o, "nobody"))
}

// poll lets 64 clients read the largest responses of the active director without a pause, for 6 s.
func poll(o *lab) {
	paths := []string{"/v1/table", "/v1/services?limit=2000", "/metrics?scope=node,service,destination", "/v1/status"}
	ctx, socket := o.lasting(6*time.Second), o.active.socket
	client := &http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return apiclient.DialSocket(ctx, socket) },
		DisableKeepAlives: true, DisableCompression: true,
	}}
	var clients sync.WaitGroup
	var answers atomic.Int32
	for i := range 64 {
		clients.Go(func() {
			for ctx.Err() == nil {
				request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost"+paths[i%len(paths)], nil)
				response, err := client.Do(request)
				if err != nil {
					time.Sleep(100 * time.Millisecond)
					continue
				}
				if _, err := io.Copy(io.Discard, response.Body); err == nil && response.StatusCode == http.StatusOK {
					answers.Add(1)
				}
				_ = response.Body.Close()
			}
		})
	}
	clients.Wait()
	if o.t.Logf("%d answers", answers.Load()); answers.Load() == 0 {
		o.t.Error("the API has answered no client")
	}
}
