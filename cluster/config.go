package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/discovery"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/internal/text/nodeaddr"
)

const maxName = 63 // bytes in a cluster or node name

// A Profile is a set of timings that fit together.
type Profile = timing.Profile

// Config is the configuration of a Node.
type Config struct {
	Cluster string // the cluster's name, 1 to 63 bytes; the same on all members
	Node    string // this node's name, 1 to 63 bytes, unique in the cluster
	Witness bool   // votes and stores the log, but is never the active director
	File    string // the operator's configuration, for commands in messages; "": the default one
	DataDir string // created with mode 0700 if missing; used by one process at a time

	Address    netip.Addr // unicast; the node listens here, and other nodes connect to it
	Port       int        // TCP, 1 to 65535
	GossipPort int        // UDP and TCP, the same on all nodes; 0 disables gossip
	Join       []string   // peers: IP addresses or host names, each with an optional ":port"; may include this node

	// Expect is the number of voters with which a new cluster is bootstrapped, this node included.
	// It must be the same on all these nodes. With 1, this node bootstraps a cluster alone and at
	// once. With 0, it only joins an existing cluster. At most 7.
	Expect  int
	Profile Profile // the zero value is "lan"; must pass its Check
	// Secret authenticates and encrypts the cluster port and gossip. It is the same on all nodes.
	// If nil, the node accepts every peer that can reach its ports.
	Secret *secret.Secret
	// Abstains returns why this node must not help to bootstrap a cluster, or "" if it may. The node can still join
	// one. It must not block. Nil: it may.
	Abstains func() string
	// Solitary makes the node listen on no port, so that it stays the only member. It needs an Expect of 1.
	Solitary bool
	// Hold lets the leader of a cluster of exactly two voters, both directors, keep its lease after
	// it has lost the other voter. With more voters it has no effect.
	Hold bool
	// Pair lets two directors fail over without a majority. It needs leases, and overrides Hold.
	Pair PairConfig
	// WatchNetworks makes a director notice when one of Pair.Interfaces loses its network, in a cluster of any size, and
	// lets a witness help with that. They then send frames there. Pair.Wanted implies it.
	WatchNetworks bool
	// Networks returns those of Pair.Interfaces that have VIPs, or nil until that is known. It must not block, and
	// nobody modifies the result. May be nil.
	Networks func() map[string]Network
	// NoSuccession makes this node wait for raft's timers after the loss of a leader. Otherwise it
	// stands for election as soon as the leader's lease has expired. Both are equally safe.
	NoSuccession bool
	// Failback makes a leader with a lower preference hand over to this node, once this node has been without
	// a fault, and Warm, for that long without a break. 0: never. The leader's own value does not matter.
	Failback time.Duration
	// Warm reports whether this node could take over without a loss. It must not block. Nil: always.
	Warm func() bool
	// Proof returns nil when the director with the id heir could take the slots over from this node without a loss, and
	// otherwise why not. A planned move from an owner that is Fitness.Patient waits for that. Proof is called
	// concurrently, again after each error, and must return when ctx ends. Nil: no move waits.
	Proof func(ctx context.Context, heir string, slots slot.Set) error
	// Claim returns what else a failback depends on. It must not block. Nil: the Owner's preference, and no handicap.
	Claim func() Claim
	// Drained reports whether an operator has drained the director with that name, which may therefore stop soon. Its
	// vote then moves to a non-voter, if there is one. It must not block. Nil: none is drained.
	Drained func(name string) bool

	// FSM is the state machine. Its Apply must return a []byte, which Propose returns as the
	// response.
	FSM raft.FSM
	// MaxCommand bounds a command, in bytes. Keep it small: a batch of commands must be delivered within
	// Profile.Transport. The maximum is peer.MaxRequest; 0 selects the maximum.
	MaxCommand int
	// Applied returns the log index of the last command that FSM has applied, even after a
	// restore. ReadIndex returns this index.
	Applied func() uint64
	// Level says which commands this node's FSM understands. A higher level understands more. The
	// other members see it as Member.Level.
	Level int
	// PeerLevel is the lowest Level beside which this node runs. It does not start beside a lower one that serves, and
	// otherwise treats that member as one that is down.
	PeerLevel int
	// MinLevel returns the lowest Level that a joining node needs to understand the commands
	// in the log. Nil: any level.
	MinLevel func() int
	// Replica lets the members compare and repair their states, and guards the data directory against
	// releases that cannot read it. Nil: neither.
	Replica Replica
	// OnRepair is called after this node's state was replaced with that of the named member. May be nil.
	OnRepair func(from string)
	// OnSwap is called on the leader when the member named in has got the vote of the member named out, for the
	// reason why. It must not block. May be nil.
	OnSwap func(in, out, why string)
	// Version names this node's release, for people. The other members see it as Member.Version.
	Version string
	// Settings is JSON for ipvs-ha doctor on other nodes, which compares it with theirs. It may be empty.
	Settings []byte
	// Declares returns what this node requires of every director that serves; "": nothing. The cluster does not
	// interpret it. The other members read it with Node.Declarations, and see a new result within a few seconds. It must
	// not block. Nil: nothing.
	Declares func() string
	// MACs returns the hardware addresses of this host, separated by spaces. The other members see
	// them as Member.MACs. Nil: none.
	MACs func() string
	// Addresses returns this host's own IP addresses, which the other members read with Node.FurtherAddresses. It may be nil.
	Addresses func() []netip.Addr
	// Handler serves the requests that members send with Call. from is the id of the calling
	// member. Handler is called concurrently and must return when ctx ends. Nil: all requests
	// fail.
	Handler func(ctx context.Context, from, method string, body []byte) ([]byte, error)
	// Stream serves the streams that members open with Node.Stream. It writes the answer to w. Its error
	// is returned by Node.Stream or, if bytes were already sent, by Read. Stream is called
	// concurrently, but only one call runs at a time per member and method. It must return when ctx ends, which
	// is soon after the caller has closed its stream. Nil: all streams fail.
	Stream func(ctx context.Context, from, method string, w io.Writer) error
	// Sync serves the connections that members open with Node.DialSync, concurrently. The connection is closed
	// when Sync returns, and when ctx ends. Nil: it is closed at once.
	Sync func(ctx context.Context, from string, conn net.Conn)
	// OnChange is called when State may have changed, from any goroutine. It
	// must not block. May be nil.
	OnChange func()
	// OnGrant is called when a majority of the voters has granted or renewed this node's lease, with
	// the time since the request. OnWrite is called after each write to DataDir, with its
	// duration. Both are called from any goroutine and must not block. They may be nil.
	OnGrant, OnWrite func(took time.Duration)
	// Owner acquires and releases the resources that this node's lease protects. Nil: this node owns nothing,
	// and is always fit to lead.
	Owner Owner
	// Groups returns the groups that have leases of their own, sorted by slot. It is called many times a second,
	// and must not block. The result is not modified. Call Node.GroupsChanged after a change. Nil: none.
	Groups func() []Group
	// Now returns the time since boot; nil: boottime.Now.
	Now    func() time.Duration
	Logger *slog.Logger // nil discards

	writeLimit time.Duration // 0: the constant writeLimit
	lostAfter  time.Duration // 0: the constant lostAfter, or four elections if they take longer

	newAlarm func() (quiet.Alarm, error) // nil: quiet.NewAlarm
	adapt    func(*Node)                 // lets tests replace the sockets of each node that New returns; nil otherwise
	// adaptPort does the same for the port of a node that cannot start.
	adaptPort func(*peer.Port)
}

// withDefaults validates c and returns it with defaults filled in.
func (c Config) withDefaults() (Config, error) {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.Cluster == "" || len(c.Cluster) > maxName {
		bad("cluster name %q: must have 1 to %d bytes", c.Cluster, maxName)
	}
	if c.Node == "" || len(c.Node) > maxName {
		bad("node name %q: must have 1 to %d bytes", c.Node, maxName)
	}
	if c.DataDir == "" {
		bad("data directory: missing")
	}
	if !c.Address.IsValid() || c.Address.IsUnspecified() || c.Address.IsMulticast() {
		bad("address %q: must be a unicast IP address of this host", c.Address)
	}
	if c.Port < 1 || c.Port > 65535 {
		bad("port %d: must be 1 to 65535", c.Port)
	}
	if c.GossipPort < 0 || c.GossipPort > 65535 || c.GossipPort == c.Port {
		bad("gossip port %d: must be 0 to 65535 and not the cluster port", c.GossipPort)
	}
	if c.Expect < 0 || c.Expect > limits.Expect {
		bad("expect %d: must be 0 to %d", c.Expect, limits.Expect)
	}
	if c.Solitary && c.Expect != 1 {
		bad("expect %d: must be 1 for a node without ports", c.Expect)
	}
	if len(c.Join) > limits.Items {
		bad("join: %d addresses, at most %d", len(c.Join), limits.Items)
	}
	if c.FSM == nil {
		bad("state machine: missing")
	}
	if c.MaxCommand < 0 || c.MaxCommand > peer.MaxRequest { // a follower sends it to the leader
		bad("largest command of %d bytes: must be 0 to %d", c.MaxCommand, peer.MaxRequest)
	}
	if c.MaxCommand == 0 {
		c.MaxCommand = peer.MaxRequest
	}
	if c.Failback < 0 {
		bad("failback %v: must be 0 or more", c.Failback)
	}
	if c.Level < 0 {
		bad("level %d: must be 0 or more", c.Level)
	}
	if c.Applied == nil {
		bad("applied index of the state machine: missing")
	}
	if c.Profile == (Profile{}) {
		c.Profile, _ = timing.ByName("lan")
	}
	if err := c.Profile.Check(); err != nil {
		errs = append(errs, err)
	}
	if c.Pair.Wanted && (c.Witness || c.Profile.Lease == 0 || c.Expect > 2) {
		bad("pair: needs two directors with leases")
	}
	join := make([]string, 0, len(c.Join))
	for _, peer := range c.Join {
		address, err := discovery.PeerAddress(peer, c.Port)
		if _, _, isName := nodeaddr.SplitName(peer, 0); isName {
			address = peer
		} else if err != nil {
			bad("join: %w", err)
		}
		join = append(join, address)
	}
	c.Join = join
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Pair.ChangesAlone == nil {
		c.Pair.ChangesAlone = func() bool { return false }
	}
	if c.OnChange == nil {
		c.OnChange = func() {}
	}
	if c.OnRepair == nil {
		c.OnRepair = func(string) {}
	}
	if c.OnSwap == nil {
		c.OnSwap = func(_, _, _ string) {}
	}
	if c.lostAfter == 0 {
		c.lostAfter = max(lostAfter, 4*c.Profile.Election)
	}
	if c.OnGrant == nil {
		c.OnGrant = func(time.Duration) {}
	}
	if c.Owner == nil {
		c.Owner = nobody{}
	}
	if c.MinLevel == nil {
		c.MinLevel = func() int { return 0 }
	}
	if c.Now == nil {
		c.Now = boottime.Now
	}
	if c.newAlarm == nil {
		c.newAlarm = quiet.NewAlarm
	}
	if c.writeLimit == 0 {
		c.writeLimit = datadir.WriteLimit
	}
	if c.Handler == nil {
		c.Handler = func(context.Context, string, string, []byte) ([]byte, error) {
			return nil, errors.New("this node has no request handler")
		}
	}
	if c.Stream == nil {
		c.Stream = func(context.Context, string, string, io.Writer) error {
			return errors.New("this node serves no streams")
		}
	}
	return c, errors.Join(errs...)
}

// advertised returns the address of the cluster port, "ip:port".
func (c Config) advertised() string {
	return netip.AddrPortFrom(c.Address, uint16(c.Port)).String()
}
