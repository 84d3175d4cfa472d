package serving

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/beacon"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/carrier"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/twin"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

func (w *world) latency() time.Duration {
	return w.between(50*time.Microsecond, 2*time.Millisecond) + locked(w, func() time.Duration { return w.delay })
}

// loses reports whether the network drops a datagram. Each direction of each protocol has its own dice, so that the seed
// decides which datagrams are lost, and the order of goroutines does not.
func (w *world) loses(from, to *host, message []byte) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.loss == 0 {
		return false
	}

	stream := fmt.Sprint(from.name, to.name, isGroupMessage(message))
	if w.lossDice[stream] == nil {
		w.lossDice[stream] = rand.New(rand.NewPCG(w.seed, uint64(crc32.ChecksumIEEE([]byte(stream)))))
	}
	return w.lossDice[stream].IntN(100) < w.loss
}

// reach returns the agent that a packet to the cluster port of h would reach, or nil.
func (a *agent) reach(h *host) *agent {
	return locked(a.w, func() *agent {
		cut := a.noCarrier || a.portClosed || h.noCarrier || h.portClosed || h.deaf || a.blocked || h.blocked
		if cut || a.host.agent != a {
			return nil
		}
		return h.agent
	})
}

func (a *agent) sendDatagram(id string, message []byte) bool {
	if to, b := a.reach(a.w.host(id)), slices.Clone(message); to != nil && !a.w.loses(a.host, to.host, b) {
		time.AfterFunc(a.w.latency(), func() {
			if to.awake() {
				to.Hear(a.host.id, b)
			}
		})
	}
	return true
}

// call runs f on the agent of h, as a request over TCP would.
func call[T any](ctx context.Context, a *agent, h *host, f func(to *agent) T) (answer T, err error) {
	answers := make(chan T, 1)
	if to := a.reach(h); to != nil {
		time.AfterFunc(a.w.latency(), func() {
			if !to.awake() {
				return
			}
			if answer := f(to); to.reach(a.host) == a {
				answers <- answer
			}
		})
	}
	select {
	case answer = <-answers:
	case <-ctx.Done():
		err = ctx.Err()
	}
	a.awake()
	return answer, err
}

// greet is the peer loop.
func (a *agent) greet(ctx context.Context) error {
	type hello struct {
		run       uint64
		unplugged *carrier.Loss
	}
	for notify.Sleep(ctx, time.Second) && a.awake() {
		for _, h := range a.w.hosts {
			if h == a.host {
				continue
			}
			asked := now()
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			got, err := call(ctx, a, h, func(to *agent) hello { return hello{to.run, to.carrier.Last(now())} })
			if cancel(); err == nil {
				a.Met(h.id, got.run, now()-asked, a.carrier.Last(now()), got.unplugged)
			}
		}
	}
	return nil
}

// followCarrier is carrier.Log.Follow.
func (a *agent) followCarrier(ctx context.Context) error {
	for notify.Sleep(ctx, 100*time.Millisecond) && a.awake() {
		a.carrier.Set(now(), a.paths.Carrier())
	}
	return nil
}

func (h *host) unplug() (plug func()) {
	undo := h.set(&h.noCarrier)
	return func() {
		undo()
		if a := h.current(); locked(h.w, func() bool { return h.pausedUntil <= now() }) { // as Last does, before any answer
			a.carrier.Set(now(), true)
		}
	}
}

// A fakeNode implements Node.
type fakeNode struct{ *agent }

func (n fakeNode) Fitness() Fitness {
	if n.Leaving() {
		return Fitness{Class: lease.WitnessClass}
	}
	return locked(n.w, func() Fitness { return n.fitness })
}

func (n fakeNode) GroupFitness(*Group) Fitness               { return n.Fitness() }
func (n fakeNode) Leaving() bool                             { return locked(n.w, func() bool { return n.leaving }) }
func (n fakeNode) OwnRun() twin.Run                          { return twin.Run{ID: n.run} }
func (fakeNode) CommitsAlone() bool                          { return false }
func (fakeNode) PeerRestarts(time.Duration) bool             { return false }
func (fakeNode) WakeLeader()                                 {}
func (fakeNode) Met(pair.Sender, pair.Relation, entry) error { return nil }

func (fakeNode) Excludes(string) bool { return false }

func (n fakeNode) HasTable() bool {
	n.w.change(func() { n.readsLog = true })
	return true
}

func (n fakeNode) Do(ctx context.Context, id string, r peer.Request) ([]byte, error) {
	type answer struct {
		body []byte
		err  error
	}
	got, err := call(ctx, n.agent, n.w.host(id), func(to *agent) answer {
		body, err := to.Answer(ctx, n.host.id, r)
		return answer{body, err}
	})
	if err != nil {
		return nil, err
	}
	return got.body, got.err
}

// fakePaths implements Paths. The lock of the world guards it.
type fakePaths struct {
	agent   *agent
	queue   []beacon.Message
	gateway bool
	claimed bool
	// stall is how long the agent pauses between its next decision without a majority and the beacon; 0: not at all.
	stall time.Duration
}

func (p *fakePaths) Send(_ time.Duration, m beacon.Message, viaGateway bool) {
	a, w := p.agent, p.agent.w
	if stall := locked(w, func() time.Duration { return p.stall }); stall != 0 && viaGateway { // only the alarm's goroutine sends those
		w.change(func() { p.stall = 0 })
		a.pause(stall)
		a.awake()
	}
	other := w.other(a.host)
	to := locked(w, func() *agent {
		p.claimed = p.claimed || m.State == pair.Claiming
		if a.noCarrier || other.noCarrier || other.deaf || a.blocked || other.blocked || a.host.agent != a {
			return nil
		}
		return other.agent
	})
	if to == nil {
		return
	}
	time.AfterFunc(w.latency(), func() {
		byPort := a.reach(other) != nil
		if byPort {
			m.Arrived = now()
		}
		w.change(func() { to.paths.queue = append(to.paths.queue, m) })
		if byPort && to.awake() {
			to.AfterBeacon()
		}
	})
}

func (p *fakePaths) AskGateway(time.Duration) {
	w := p.agent.w
	time.AfterFunc(w.latency(), func() {
		w.change(func() { p.gateway = !w.noGateway && !p.agent.noCarrier && !p.agent.deaf && !p.agent.blocked })
	})
}

func (p *fakePaths) Drain(time.Duration) (heard []beacon.Message, gateway bool) {
	p.agent.w.change(func() { heard, gateway, p.queue, p.gateway = p.queue, p.gateway, nil, false })
	return heard, gateway
}

func (p *fakePaths) Carrier() bool {
	return locked(p.agent.w, func() bool { return !p.agent.noCarrier })
}

func (p *fakePaths) Link() pair.Link {
	return pair.Link{Unplugged: !p.Carrier(), NoGateway: p.agent.w.noGateway}
}

func (*fakePaths) Run(ctx context.Context) error           { <-ctx.Done(); return nil }
func (*fakePaths) Close()                                  {}
func (*fakePaths) FirstNumber() uint64                     { return uint64(now()) }
func (*fakePaths) SetPeer(netip.AddrPort)                  {}
func (*fakePaths) Status(_, _ time.Duration) beacon.Status { return beacon.Status{} }
func (*fakePaths) Unheard(_, _ time.Duration) []string     { return nil }
