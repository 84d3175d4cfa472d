// Package portcheck tries the ports between two nodes, in both directions, before or after their agents have started.
//
// A visitor opens a stream to the other node's cluster port. The [Host] there describes its node, tries the visitor's
// ports on request, and says which datagrams have arrived. A Host is part of each agent. Where no agent runs, it can
// stand in for one on the free ports.
//
// A Host never answers a datagram, and sends only to the IP address from which the stream came.
package portcheck

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// Stream is the type of a visitor's streams. Each carries one question and its answer.
const Stream = "visit"

const (
	tokenPrefix = "IHV1"
	maxToken    = 48       // bytes of a datagram
	maxTokens   = 256      // that a Host remembers
	maxKnocking = 16       // visitors whose ports a Host tries at the same time
	maxMessage  = 64 << 10 // bytes of a question or an answer
	answerTime  = knockTime + 3*time.Second
)

// About describes a node.
type About struct {
	Name       string          `json:"name"`
	Version    string          `json:"version"`
	GossipPort int             `json:"gossip_port"`
	Pair       bool            `json:"pair"`
	Expect     int             `json:"expect"`
	Timing     timing.Profile  `json:"timing"`
	Settings   json.RawMessage `json:"settings,omitempty"` // of the agent, which this package does not know

	StandIn bool      `json:"stand_in"` // set by the Host
	Time    time.Time `json:"time"`     // the same
}

type question struct {
	Knock   string `json:"knock,omitempty"` // try the visitor's ports with this token
	StandIn bool   `json:"stand_in"`        // of the visitor
	Seen    string `json:"seen,omitempty"`  // a token
}

type answer struct {
	About   About `json:"about"`
	Knocked Ports `json:"knocked"`
	Seen    Ports `json:"seen"`    // Open where the token has arrived
	Expects bool  `json:"expects"` // the Host has yet to visit the visitor
}

// A Host is one end of visits. Set the exported fields before the first call.
type Host struct {
	Cluster string
	Address netip.AddrPort // of the cluster port
	Secret  *secret.Secret // nil: none
	About   About

	standing *peer.Port // nil: the Host is not standing in

	mu       sync.Mutex
	tokens   []string
	knocking int
	expected map[netip.AddrPort]bool
}

// Note remembers a datagram that has arrived at one of the node's ports, if it is a visitor's.
func (h *Host) Note(packet []byte) {
	if len(packet) > maxToken || !bytes.HasPrefix(packet, []byte(tokenPrefix)) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tokens = append(h.tokens[max(0, len(h.tokens)+1-maxTokens):], string(packet))
}

func (h *Host) seen(token string) (p Ports) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for port := range p {
		if slices.Contains(h.tokens, datagram(token, Port(port))) {
			p[port] = Open
		}
	}
	return p
}

// Serve answers the question on a stream of type Stream.
func (h *Host) Serve(ctx context.Context, conn net.Conn, from peer.Preface) {
	conn.SetDeadline(time.Now().Add(answerTime))
	var q question
	if json.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&q) != nil {
		return
	}
	visitor, _ := netip.ParseAddrPort(from.Address)
	remote, _ := netip.ParseAddrPort(conn.RemoteAddr().String())
	a := answer{About: h.About, Seen: h.seen(q.Seen)}
	a.About.Time = time.Now()
	h.mu.Lock()
	a.Expects = h.expected[visitor]
	knocks := q.Knock != "" && len(datagram(q.Knock, 0)) <= maxToken && h.knocking < maxKnocking &&
		visitor.IsValid() && visitor.Addr().WithZone("") == remote.Addr().Unmap().WithZone("")
	if knocks {
		h.knocking++
	}
	h.mu.Unlock()
	if knocks {
		back := netip.AddrPortFrom(remote.Addr().Unmap(), visitor.Port())
		a.Knocked = beside(func() State { return h.call(ctx, back) }, func() Ports { return h.knock(ctx, back, q.Knock, !q.StandIn) })
		h.mu.Lock()
		h.knocking--
		h.mu.Unlock()
	}
	_ = json.NewEncoder(conn).Encode(a) // fails if the visitor has gone
}

// port returns a cluster port that admits only visitors.
func (h *Host) port() (*peer.Port, error) {
	p := &peer.Port{
		Address: h.Address, Logger: slog.New(slog.DiscardHandler), Serve: h.Serve,
		Self:  func() peer.Preface { return peer.Preface{Cluster: h.Cluster, ID: Stream, Address: h.Address.String()} },
		Known: func(netip.Addr) bool { return false },
		Refuse: func(from peer.Preface) string {
			switch {
			case from.Cluster != h.Cluster:
				return "this is another cluster"
			case from.Stream != Stream:
				return "the agent is not running; ipvs-ha doctor has its port for a moment"
			}
			return ""
		},
	}
	var err error
	if h.Secret != nil {
		p.TLS, err = h.Secret.TLS()
	}
	return p, err
}

// StandIn listens on the node's ports until stop is called. It tells those of the peers that wait for it that it is
// going to visit them. It must come before all other calls. The error matches syscall.EADDRINUSE if a port is taken.
func (h *Host) StandIn(ctx context.Context, peers []netip.AddrPort) (stop func(), err error) {
	port, err := h.port()
	if err == nil {
		err = port.Listen()
	}
	if err != nil {
		return nil, err
	}
	var open []io.Closer
	var wg sync.WaitGroup
	stop = func() {
		for _, c := range open {
			c.Close()
		}
		port.Close() // last: an agent that gets this port must get the others too
		wg.Wait()
	}
	gossip := h.gossipOf(h.Address)
	for _, address := range []netip.AddrPort{h.Address, gossip} {
		conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(address))
		if err != nil {
			stop()
			return nil, err
		}
		open = append(open, conn)
		wg.Go(func() {
			for packet := make([]byte, maxToken+1); ; {
				n, err := conn.Read(packet)
				if err != nil {
					return
				}
				h.Note(packet[:n])
			}
		})
	}
	listener, err := net.Listen("tcp", gossip.String())
	if err != nil {
		stop()
		return nil, err
	}
	open = append(open, listener)
	wg.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			conn.Close()
		}
	})
	h.standing, h.About.StandIn, h.expected = port, true, map[netip.AddrPort]bool{}
	for _, p := range peers {
		h.expected[p] = true
	}
	wg.Go(func() { _ = port.Run(ctx) }) // it returns nil
	return stop, nil
}

// gossipOf returns the gossip address of a node as this one sees it: all nodes need the same port.
func (h *Host) gossipOf(node netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(node.Addr(), uint16(h.About.GossipPort))
}
