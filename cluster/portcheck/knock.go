package portcheck

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	knockTime = 2500 * time.Millisecond // enough for a second SYN
	attempts  = 3                       // datagrams
	icmpTime  = 100 * time.Millisecond  // in which a host refuses a datagram
)

// A Port is one of the four ways to a node.
type Port int

// The ports.
const (
	ClusterTCP Port = iota
	ClusterUDP
	GossipTCP
	GossipUDP
)

// A State is what became of packets to a port.
type State string

// The states.
const (
	Unknown     State = ""
	Open        State = "open"
	Dropped     State = "dropped"     // no answer
	Refused     State = "refused"     // nothing listens, or a firewall rejects them
	Unreachable State = "unreachable" // there is no route or no such host, or a firewall says so

	sent State = "sent" // only the other node knows whether the datagrams have arrived
)

// Ports holds a State for each Port.
type Ports [GossipUDP + 1]State

func datagram(token string, to Port) string { return fmt.Sprint(tokenPrefix, int(to), token) }

// knock tries the ports of the node with that cluster address, except the cluster's TCP port. An agent warns of a
// connection there that says nothing.
func (h *Host) knock(ctx context.Context, node netip.AddrPort, token string, agent bool) (p Ports) {
	var wg sync.WaitGroup
	wg.Go(func() { p[ClusterUDP] = h.send(node, datagram(token, ClusterUDP)) })
	if gossip := h.gossipOf(node); gossip.Port() != 0 {
		wg.Go(func() { p[GossipTCP] = h.connect(ctx, gossip) })
		if agent {
			p[GossipUDP] = h.ping(gossip)
		} else {
			p[GossipUDP] = h.send(gossip, datagram(token, GossipUDP))
		}
	}
	wg.Wait()
	return p
}

// call tries the cluster's TCP port of a node as a visitor.
func (h *Host) call(ctx context.Context, node netip.AddrPort) State {
	_, err := h.ask(ctx, node, question{})
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return StateOf(err)
	}
	return Open // whoever answers
}

// beside returns the results of two attempts, which it makes at the same time.
func beside(clusterTCP func() State, others func() Ports) Ports {
	state := make(chan State, 1)
	go func() { state <- clusterTCP() }()
	p := others()
	p[ClusterTCP] = <-state
	return p
}

// StateOf returns what the error of a dial, or nil, says about the port.
func StateOf(err error) State {
	timeout, _ := errors.AsType[net.Error](err)
	switch {
	case err == nil:
		return Open
	case errors.Is(err, syscall.ECONNREFUSED):
		return Refused
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EACCES):
		return Unreachable
	case timeout != nil && timeout.Timeout(), errors.Is(err, syscall.EPERM): // EPERM: by this host's output filter
		return Dropped
	}
	return Unknown
}

func (h *Host) connect(ctx context.Context, to netip.AddrPort) State {
	dialer := net.Dialer{Timeout: knockTime, LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(h.Address.Addr(), 0))}
	conn, err := dialer.DialContext(ctx, "tcp", to.String())
	if err == nil {
		conn.Close()
	} else if ctx.Err() != nil {
		return Unknown
	}
	return StateOf(err)
}

func (h *Host) dialUDP(to netip.AddrPort) (*net.UDPConn, error) {
	return net.DialUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(h.Address.Addr(), 0)), net.UDPAddrFromAddrPort(to))
}

func (h *Host) send(to netip.AddrPort, packet string) State {
	conn, err := h.dialUDP(to)
	if err != nil {
		return StateOf(err)
	}
	defer conn.Close()
	for range attempts {
		if _, err := io.WriteString(conn, packet); err != nil {
			return StateOf(err)
		}
		conn.SetReadDeadline(time.Now().Add(icmpTime))
		if _, err := conn.Read(make([]byte, 1)); StateOf(err) == Refused || StateOf(err) == Unreachable {
			return StateOf(err)
		}
	}
	return sent
}

// ping asks the gossip of an agent for an answer, without joining it.
func (h *Host) ping(to netip.AddrPort) State {
	config := memberlist.DefaultLANConfig()
	config.Name, config.Label, config.LogOutput = rand.Text(), h.Cluster, io.Discard
	config.BindAddr, config.BindPort, config.AdvertiseAddr = h.Address.Addr().String(), 0, h.Address.Addr().String()
	config.ProbeTimeout, config.ProbeInterval = knockTime/attempts, knockTime
	if h.Secret != nil {
		keys, err := h.Secret.GossipKeys()
		if err == nil {
			config.Keyring, err = memberlist.NewKeyring(keys, keys[0])
		}
		if err != nil {
			return Unknown
		}
	}
	list, err := memberlist.Create(config)
	if err != nil {
		return Unknown
	}
	defer list.Shutdown()
	for range attempts {
		if _, err := list.Ping("", net.UDPAddrFromAddrPort(to)); err == nil {
			return Open
		}
	}
	return Dropped
}
