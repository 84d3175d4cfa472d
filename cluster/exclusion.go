package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// maxExcluded limits how many running nodes an exclusion remembers.
const maxExcluded = 64

// errExcluded means that a node's level is below Config.PeerLevel.
var errExcluded = errors.New("its release is too old")

// An exclusion keeps out the nodes whose level is below Config.PeerLevel. This node sends them nothing but hellos, and
// gives them no vote and no lease. To every protocol that is a broken link, so the guarantee of one owner holds. The
// halves of a pair still exchange beacons, because each would otherwise serve alone.
//
// The address book keeps the levels, so a member is excluded from its first message after a restart of either node.
type exclusion struct {
	level int // Config.PeerLevel
	book  *addressBook
	log   *slog.Logger
	wake  notify.Ping // of the peer loop

	mu      sync.Mutex
	running map[string]sighting // by id
}

// A sighting is the last answer of an excluded node.
type sighting struct {
	hello
	at time.Time
}

func (s sighting) expired() bool { return time.Since(s.at) > callLife }

// covers reports whether the node e is excluded. An entry without a name has no level either.
func (x *exclusion) covers(e entry) bool { return e.Name != "" && e.Level < x.level }

// has reports whether the member with that id is excluded.
func (x *exclusion) has(id string) bool { return x.covers(x.book.get(id)) }

// learn takes what a member says about itself, if that begins or ends its exclusion.
func (x *exclusion) learn(e entry) {
	if known := x.book.get(e.ID); known.Name != "" && x.covers(known) != x.covers(e) {
		x.book.learn(e)
		x.wake.Send()
	}
}

// screen takes another node's hello. It returns errExcluded if that answer must not count.
func (x *exclusion) screen(h hello) error {
	x.learn(h.entry)

	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.running, func(_ string, s sighting) bool { return s.expired() })
	if !x.covers(h.entry) {
		delete(x.running, h.ID)
		return nil
	}

	_, known := x.running[h.ID]
	if !known && len(x.running) >= maxExcluded {
		return errExcluded
	}
	if !known {
		x.log.Warn("a node's release is too old to run beside this one", "node", h.Name, "version", h.Version)
	}
	x.running[h.ID] = sighting{h, time.Now()}
	return errExcluded
}

// list returns the hellos of the excluded nodes that have answered lately, sorted by name.
func (x *exclusion) list() (old []hello) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range x.running {
		if !s.expired() {
			old = append(old, s.hello)
		}
	}
	slices.SortFunc(old, func(a, b hello) int { return strings.Compare(a.Name, b.Name) })
	return old
}

// runs reports whether the node with that id is excluded, and has answered lately.
func (x *exclusion) runs(id string) bool {
	return slices.ContainsFunc(x.list(), func(h hello) bool { return h.ID == id })
}

// exclusionOf returns what the excluded node e is told, and what its operator must do.
func exclusionOf(e entry) string {
	return release.TooOld(e.Name, e.Version) + "; " + release.Remedy
}

// Do is peer.Client.Do, but sends an excluded member nothing but hellos.
func (c *client) Do(ctx context.Context, id, address string, request peer.Request) ([]byte, error) {
	if request.Method != methodHello && c.excluded.has(id) {
		return nil, fmt.Errorf("%w: %w", peer.ErrNotSent, errExcluded)
	}
	return c.Client.Do(ctx, id, address, request)
}

// dialPort is peer.Port.Dial, but opens no stream to an excluded member except the one that carries hellos.
func (n *Node) dialPort(ctx context.Context, stream, id, address string) (net.Conn, error) {
	if stream != peer.StreamRequest && n.excluded.has(id) {
		return nil, errExcluded
	}
	return n.port.Dial(ctx, stream, id, address)
}

// dropExcluded closes the streams that a member has got before its level was known, as after a downgrade.
func (n *Node) dropExcluded() {
	for _, s := range n.raft.servers() {
		if id := string(s.ID); n.excluded.has(id) {
			n.port.CloseStreams(id)
		}
	}
}

// CheckMembers returns the error with which Run would end at once, because a member that was below Config.PeerLevel when
// it last answered still runs. It asks no other member, writes nothing, and must be called before Run.
func (n *Node) CheckMembers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout) // Run asks again, with more patience
	defer cancel()
	defer n.requests.CloseIdle()

	var asked sync.WaitGroup
	for _, e := range n.book.list() {
		if e.ID != n.id && n.excluded.covers(e) {
			asked.Go(func() { _, _ = n.requests.hello(ctx, e.ID, e.Address) }) // the exclusion records the answer
		}
	}
	asked.Wait()
	return n.refuseStart()
}

// refuseStart returns an error if this member must not start beside the excluded ones that have answered. It starts
// if only that can bring service back.
func (n *Node) refuseStart() error {
	old := n.excluded.list()
	if len(old) == 0 {
		return nil
	}

	// The address book does not say who votes, so the count holds only while all members do.
	members := len(n.book.list())
	mayElect := 2*len(old) >= members && members <= WantedVoters
	outnumbered := !mayElect && !slices.ContainsFunc(old, hello.hasLeader)
	needsThisHalf := n.raft.paired.Load() && slices.ContainsFunc(old, hello.failsClients)
	if outnumbered || needsThisHalf {
		return nil
	}
	return release.Refusal(old[0].Name, old[0].Version)
}

// refuseJoin returns why a node without a cluster must wait beside the excluded nodes, or "". It may join a cluster that
// runs without them.
func (n *Node) refuseJoin(peers []hello) (waiting string) {
	old := n.excluded.list()
	if len(old) == 0 || n.identity.Get().ClusterID != "" {
		return ""
	}
	if slices.ContainsFunc(peers, hello.hasLeader) && !slices.ContainsFunc(old, hello.hasLeader) {
		return ""
	}

	waiting = release.Refusal(old[0].Name, old[0].Version).Error()
	if !strings.HasPrefix(n.joiner.waiting(), waiting) {
		n.log.Error("not joining the cluster", "reason", waiting)
	}
	return waiting
}

func (h hello) hasLeader() bool { return h.Leader != nil }

// failsClients reports whether the half of a pair that has sent h cannot serve one of the groups well, or may lack changes.
func (h hello) failsClients() bool {
	costsClients := func(f Fitness) bool { return f.Class&^lease.MinorClasses != 0 }
	lender := h.Loan != nil && h.Loan.Lent != 0
	return lender || costsClients(h.Fitness) || slices.ContainsFunc(h.Groups, func(g helloGroup) bool { return costsClients(g.Fitness) })
}

// hasAnswered reports whether a hello with that result has come from a running agent, even an excluded one.
func hasAnswered(err error) bool { return err == nil || errors.Is(err, errExcluded) }
