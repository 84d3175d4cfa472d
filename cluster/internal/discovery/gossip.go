package discovery

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
)

const (
	gossipJoinInterval = 10 * time.Second // between attempts to contact the peers
	gossipLoneInterval = time.Second      // the same, while no peer has been found
	gossipTCPTimeout   = time.Second
	maxGossip          = 4 * limits.Items // nodes whose metadata is kept
	gossipLeaveTimeout = 500 * time.Millisecond
)

// gossipMeta is the metadata that a node gossips: JSON of at most 512 bytes.
type gossipMeta struct {
	Address string `json:"a"` // of its cluster port
	Name    string `json:"n"`
}

// A Gossip discovers the addresses of nodes that are not in the join list. It does not affect
// membership.
type Gossip struct {
	ID, Name, Cluster string
	Address           netip.AddrPort  // of this node's cluster port
	Port              int             // 0: no gossip
	Secret            *secret.Secret  // nil: none
	Log               io.Writer       // for memberlist's lines
	Peers             func() []string // returns the cluster addresses of the nodes to contact

	mu        sync.Mutex
	metas     map[string]string // gossipMeta of each node, by id
	listenErr error
}

// Run gossips until ctx ends. Without a gossip port it does nothing.
func (g *Gossip) Run(ctx context.Context) error {
	if g.Port == 0 {
		return nil
	}
	meta, err := json.Marshal(gossipMeta{Address: g.Address.String(), Name: g.Name})
	if err != nil {
		return err
	}
	config := memberlist.DefaultLANConfig()
	config.Name = g.ID
	config.BindAddr, config.BindPort = g.Address.Addr().String(), g.Port
	config.AdvertiseAddr, config.AdvertisePort = config.BindAddr, config.BindPort
	config.Label = g.Cluster
	if g.Secret != nil {
		keys, err := g.Secret.GossipKeys()
		if err == nil {
			config.Keyring, err = memberlist.NewKeyring(keys, keys[0])
		}
		if err != nil {
			return fmt.Errorf("gossip keys: %w", err)
		}
	}
	config.TCPTimeout = gossipTCPTimeout
	// Gossip only has to find addresses. It may take seconds to notice that a node has gone.
	config.GossipInterval, config.ProbeInterval, config.EnableCompression = time.Second, 3*time.Second, false
	config.Delegate, config.Events = metaDelegate(meta), g
	config.Logger = log.New(g.Log, "", 0)

	sockets := g.listen(ctx, config)
	if sockets == nil {
		return nil
	}
	config.Transport, config.UDPBufferSize = transport{sockets}, maxPacket
	list, err := memberlist.Create(config)
	if err != nil {
		_ = sockets.Shutdown() // it returns nil
		return fmt.Errorf("gossip: %w", err)
	}

	for {
		known := map[string]bool{}
		for _, node := range list.Members() {
			known[node.Address()] = true
		}
		for _, address := range g.Peers() {
			if peer := gossipAddress(address, g.Port); ctx.Err() == nil && !known[peer] {
				_, _ = list.Join([]string{peer}) // a peer that is down is retried later
			}
		}
		interval := gossipJoinInterval
		if list.NumMembers() == 1 {
			interval = gossipLoneInterval
		}
		if !notify.Sleep(ctx, interval) {
			_ = list.Leave(gossipLeaveTimeout) // peers also detect the departure on their own
			if err := list.Shutdown(); err != nil {
				return fmt.Errorf("gossip: %w", err)
			}
			return nil
		}
	}
}

// listen binds the gossip port, and returns nil if ctx ends first. It keeps trying, because a member needs no gossip to serve.
func (g *Gossip) listen(ctx context.Context, config *memberlist.Config) *memberlist.NetTransport {
	for {
		sockets, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{config.BindAddr}, BindPort: g.Port, Logger: config.Logger})
		g.mu.Lock()
		g.listenErr = err
		g.mu.Unlock()

		if err == nil || !notify.Sleep(ctx, gossipLoneInterval) {
			return sockets
		}
	}
}

// ListenError returns why Run has not got the gossip port yet, or nil.
func (g *Gossip) ListenError() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.listenErr
}

// Addresses returns the cluster addresses of the nodes found by gossip.
func (g *Gossip) Addresses() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	var addresses []string
	for _, id := range slices.Sorted(maps.Keys(g.metas)) {
		var meta gossipMeta
		if err := json.Unmarshal([]byte(g.metas[id]), &meta); err != nil {
			continue
		}
		if address, err := PeerAddress(meta.Address, 0); err == nil && len(addresses) < limits.Items {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// NotifyJoin implements memberlist.EventDelegate. It copies the metadata, because memberlist
// changes the node later.
func (g *Gossip) NotifyJoin(node *memberlist.Node) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.metas == nil {
		g.metas = map[string]string{}
	}
	if _, known := g.metas[node.Name]; known || len(g.metas) < maxGossip {
		g.metas[node.Name] = string(node.Meta)
	}
}

// NotifyUpdate implements memberlist.EventDelegate.
func (g *Gossip) NotifyUpdate(node *memberlist.Node) { g.NotifyJoin(node) }

// NotifyLeave implements memberlist.EventDelegate.
func (g *Gossip) NotifyLeave(node *memberlist.Node) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.metas, node.Name)
}

// A metaDelegate is a memberlist.Delegate that only provides metadata.
type metaDelegate []byte

func (m metaDelegate) NodeMeta(int) []byte           { return m }
func (metaDelegate) NotifyMsg([]byte)                {}
func (metaDelegate) GetBroadcasts(int, int) [][]byte { return nil }
func (metaDelegate) LocalState(bool) []byte          { return nil }
func (metaDelegate) MergeRemoteState([]byte, bool)   {}

// gossipAddress returns the gossip address of the peer with that cluster address.
func gossipAddress(address string, port int) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}
