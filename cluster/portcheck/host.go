// Package portcheck tries the ports and the MTU between two nodes, in both directions, before or after their agents have started.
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
	"encoding/binary"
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
	sizeMark    = "\x00"   // follows the token of a probe, and precedes its size
	maxToken    = 48       // bytes of a datagram, without a probe's padding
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
	MTU     MTU   `json:"mtu"`     // of the way to the visitor, after a knock
	Largest int   `json:"largest"` // size of a probe with the token; 0: none has arrived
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
	tokens   []arrival
	knocking int
	expected map[netip.AddrPort]bool
}

// An arrival stands for all datagrams with one text.
type arrival struct {
	text    string
	largest int // of the probes among them
}

// Note remembers a datagram that has arrived at one of the node's ports, if it is a visitor's.
func (h *Host) Note(packet []byte) {
	packet, size, _ := bytes.Cut(packet, []byte(sizeMark))
	if len(packet) > maxToken || !bytes.HasPrefix(packet, []byte(tokenPrefix)) {
		return
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	i := h.find(string(packet))
	if i < 0 {
		h.tokens = append(h.tokens[max(0, len(h.tokens)+1-maxTokens):], arrival{text: string(packet)})
		i = len(h.tokens) - 1
	}
	if len(size) >= 2 {
		h.tokens[i].largest = max(h.tokens[i].largest, int(binary.BigEndian.Uint16(size)))
	}
}

// find returns the index of a text in h.tokens, or -1. The caller must hold mu.
func (h *Host) find(text string) int {
	return slices.IndexFunc(h.tokens, func(a arrival) bool { return a.text == text })
}

// seen returns what has arrived with a token.
func (h *Host) seen(token string) (a answer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for port := range a.Seen {
		if i := h.find(datagram(token, Port(port))); i >= 0 {
			a.Seen[port] = Open
			a.Largest = max(a.Largest, h.tokens[i].largest)
		}
	}
	return a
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
	a := h.seen(q.Seen)
	a.About = h.About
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
		var measuring sync.WaitGroup
		measuring.Go(func() { a.MTU = h.measure(ctx, back) })
		a.Knocked = beside(func() State { return h.call(ctx, back) }, func() Ports { return h.knock(ctx, back, q.Knock, !q.StandIn) })
		measuring.Wait()

		h.mu.Lock()
		h.knocking--
		h.mu.Unlock()
	}
	_ = json.NewEncoder(conn).Encode(a) // fails if the visitor has gone
}

// port returns a cluster port that admits only visitors.
func (h *Host) port() (*peer.Port, error) {
	p := &peer.Port{
		Address: h.Address, Logger: slog.New(slog.DiscardHandler), Serve: h.Serve, Segment: visitSegment,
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
