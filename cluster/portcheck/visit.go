package portcheck

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	pollPause  = 250 * time.Millisecond
	lingerTime = 15 * time.Second // longer than a visit takes
)

// A Result is what a visit has found out.
type Result struct {
	About    *About        // nil: no Host has answered
	Mismatch string        // how the secrets or the names of the clusters differ; empty: they do not, or it is not known
	Ahead    time.Duration // by how much the other clock is ahead at least; negative: behind
	Out, In  Ports         // from this node, and to it

	OutMTU, InMTU MTU
}

// Visit tries the ports between this node and the one with that cluster address. It waits for a node to answer there
// until the deadline, which may have passed. Unless h stands in, an agent must have h's ports.
func (h *Host) Visit(ctx context.Context, node netip.AddrPort, deadline time.Time) (r Result) {
	defer func() { h.part(ctx, node, r.About != nil && r.About.StandIn) }()
	for r = h.greet(ctx, node); r == (Result{}) && time.Now().Before(deadline) && notify.Sleep(ctx, pollPause); {
		r = h.greet(ctx, node)
	}
	out, in := rand.Text(), rand.Text()
	var wg sync.WaitGroup
	if r.About != nil {
		wg.Go(func() {
			back, _ := h.ask(ctx, node, question{Knock: in, StandIn: h.About.StandIn}) // otherwise all is Unknown
			r.In = h.confirm(ctx, back.Knocked, h.Address, in)
			r.InMTU = back.MTU
		})
		wg.Go(func() { r.OutMTU = h.measure(ctx, node) })
	}
	agent := r.About != nil && !r.About.StandIn
	r.Out = beside(func() State { return h.call(ctx, node) }, func() Ports { return h.knock(ctx, node, out, agent) })
	if r.About != nil {
		r.Out = h.confirm(ctx, r.Out, node, out)
	} else {
		r.Out = r.Out.settle(Unknown)
	}
	wg.Wait()
	if r.Out[ClusterTCP] == Refused { // it has stopped meanwhile
		r.About = nil
	}
	return r
}

// Knock tries the ports of a node as far as that is possible without the cluster's secret.
func (h *Host) Knock(ctx context.Context, node netip.AddrPort) Result {
	out := beside(func() State { return h.connect(ctx, node) }, func() Ports { return h.knock(ctx, node, rand.Text(), false) })
	return Result{Out: out.settle(Unknown)}
}

// Taken reports whether an agent of this cluster has the cluster port.
func (h *Host) Taken(ctx context.Context) bool {
	r := h.greet(ctx, h.Address)
	return r.About != nil && !r.About.StandIn
}

// Hello returns the JSON in which the agent at a cluster address describes itself to other nodes, in every release.
func (h *Host) Hello(ctx context.Context, address string) ([]byte, error) {
	port, err := h.port()
	if err != nil {
		return nil, err
	}
	defer port.Close()
	client := peer.Client{ClusterID: func() string { return "" }, Dial: func(ctx context.Context, id, address string) (net.Conn, error) {
		return port.Dial(ctx, peer.StreamRequest, id, address)
	}}
	return client.Do(ctx, "", address, peer.Request{Method: "hello"})
}

func (h *Host) greet(ctx context.Context, node netip.AddrPort) (r Result) {
	before := time.Now()
	a, err := h.ask(ctx, node, question{})
	if mismatch, ok := errors.AsType[mismatch](err); ok {
		return Result{Mismatch: string(mismatch)}
	}
	if err != nil {
		if h.standing != nil { // the other doctor may have called first, and left
			r.Mismatch = h.standing.Rejection(node.Addr())
		}
		return r
	}
	return Result{About: &a.About, Ahead: ahead(before, a.About.Time, time.Now())}
}

// ahead compares a reading of another clock with the readings of this one before and after it.
func ahead(before, there, after time.Time) time.Duration {
	return max(0, there.Sub(after)) + min(0, there.Sub(before))
}

// confirm asks the node that should have got the datagrams whether it has.
func (h *Host) confirm(ctx context.Context, p Ports, node netip.AddrPort, token string) Ports {
	for i := 0; p != p.settle(Unknown); i++ {
		if i == 2*attempts {
			return p.settle(Dropped)
		}
		a, err := h.seen(token), error(nil)
		if node != h.Address || !h.About.StandIn {
			a, err = h.ask(ctx, node, question{Seen: token})
		}
		for port, s := range a.Seen {
			if s == Open {
				p[port] = Open
			}
		}
		if err != nil || p != p.settle(Unknown) && !notify.Sleep(ctx, pollPause) {
			break
		}
	}
	return p.settle(Unknown)
}

// settle gives a state to the ports to which datagrams were sent.
func (p Ports) settle(as State) Ports {
	for port, s := range p {
		if s == sent {
			p[port] = as
		}
	}
	return p
}

// part ends a visit. If the other node is expected to return the visit, part waits until it has.
func (h *Host) part(ctx context.Context, node netip.AddrPort, expected bool) {
	h.mu.Lock()
	delete(h.expected, node)
	h.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, lingerTime)
	defer cancel()
	for expected {
		a, _ := h.ask(ctx, node, question{})
		expected = a.Expects && notify.Sleep(ctx, pollPause)
	}
}

// A mismatch says why two nodes do not belong together.
type mismatch string

func (m mismatch) Error() string { return string(m) }

func (h *Host) ask(ctx context.Context, node netip.AddrPort, q question) (answer, error) {
	port, err := h.port()
	if err != nil {
		return answer{}, err
	}
	defer port.Close()
	defer context.AfterFunc(ctx, port.Close)()
	conn, err := port.Dial(ctx, Stream, "", node.String())
	if err != nil {
		if reason := port.Rejection(node.Addr()); reason != "" {
			err = mismatch(reason)
		}
		return answer{}, err
	}
	conn.SetDeadline(time.Now().Add(answerTime))
	var a answer
	if err = json.NewEncoder(conn).Encode(q); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&a)
	}
	if err != nil {
		return answer{}, err
	}
	return a, nil
}
