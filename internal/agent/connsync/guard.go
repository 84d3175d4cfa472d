package connsync

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

const (
	syncGuardCheck = time.Second      // between checks of the members, the table and the daemons
	syncGuardRound = 10 * time.Second // between requests for the members' addresses
	syncGuardAsk   = 2 * time.Second  // for a member's answer
)

// A syncGuard makes the kernel drop messages to this host's backup sync daemon that no member has sent. It allows
// all messages while it does not know the addresses of a member, and while
// another load balancer may send connections, because the table has no services or lists no VIPs. Nothing is guarded
// while the agent is stopped, with vip.fence: off, or without nft_fib_inet, and a forged source address always passes.
type syncGuard struct {
	fence   syncFence
	log     *slog.Logger
	table   func() ipvs.Table
	backup  func() ipvs.Daemon // the running daemon; zero = none
	members func() []cluster.Member
	ask     func(ctx context.Context, id string) ([]netip.Addr, error) // for the addresses of the member's sync interface

	known   map[string][]netip.Addr // the last answer of each other director, by id; nil = none yet
	asked   time.Time               // end of the last round of requests
	foreign time.Time               // when the table last listed no VIPs
	last    syncSenders             // written last
	failure error                   // of that attempt
}

// syncFence is the part of *fence.SyncGuard that a syncGuard uses.
type syncFence interface {
	Build(group netip.AddrPort, senders []netip.Addr) error
	Check() error
	Remove() error
	Close()
}

// syncSenders are the hosts that may send to a sync daemon. The zero value means all hosts.
type syncSenders struct {
	group netip.AddrPort // of the daemon
	from  []netip.Addr   // sorted
}

func (s syncSenders) equal(o syncSenders) bool {
	return s.group == o.group && slices.Equal(s.from, o.from)
}

func (s *Sync) newSyncGuard() *syncGuard {
	return &syncGuard{
		fence:   &fence.SyncGuard{},
		log:     s.log.With("part", "sync guard"),
		table:   s.replica.Merged,
		backup:  s.backup,
		members: func() []cluster.Member { return s.node.State().Members },
		ask: func(ctx context.Context, id string) ([]netip.Addr, error) {
			return peers.Call[[]netip.Addr](ctx, s.node, id, peers.SyncAddresses, nil)
		},
	}
}

// guardSync maintains the guard on this host's sync daemon until ctx ends. The guard then stays, like the fence,
// until the next start or Release.
func (s *Sync) guardSync(ctx context.Context) error {
	g := s.newSyncGuard()
	defer g.fence.Close()
	if !s.cfg.VIP.Fence.On() {
		if err := g.fence.Remove(); err != nil { // from an earlier run
			g.log.Warn("messages from the other directors may be dropped", "error", err)
		}
		return nil
	}
	for {
		if s.loop.Status().Seen > 0 { // before that, a guard from an earlier run stays
			g.update(ctx)
		}
		if !notify.Sleep(ctx, quiet.UntilBeat(syncGuardCheck)) {
			return nil
		}
	}
}

// update makes the kernel's guard match the members, the table and the daemons.
func (g *syncGuard) update(ctx context.Context) {
	round := g.learn(ctx)
	if ctx.Err() != nil {
		return
	}
	want := g.want()
	if want.equal(g.last) && (g.failure != nil && !round || g.failure == nil && g.fence.Check() == nil) {
		return
	}
	var err error
	if want.group.IsValid() {
		err = g.fence.Build(want.group, want.from)
	} else {
		err = g.fence.Remove()
	}
	if err != nil && (g.failure == nil || g.failure.Error() != err.Error()) {
		g.log.Warn("cannot control which hosts may send connections to this one", "error", err)
	}
	g.last, g.failure = want, err
}

// learn asks the other directors for their addresses, if it is time or if the set of directors has changed. It
// reports whether it did.
func (g *syncGuard) learn(ctx context.Context) bool {
	var others []string
	same := true
	for _, m := range g.members() {
		if !m.Local && !m.Witness && m.Waiting == "" {
			_, known := g.known[m.ID]
			others, same = append(others, m.ID), same && known
		}
	}
	if same && len(others) == len(g.known) && time.Since(g.asked) < syncGuardRound {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, syncGuardAsk)
	defer cancel()
	answers := make([][]netip.Addr, len(others))
	var asking sync.WaitGroup
	for i, id := range others {
		asking.Go(func() {
			var err error
			if answers[i], err = g.ask(ctx, id); err != nil {
				answers[i] = g.known[id]
			}
		})
	}
	asking.Wait()
	g.known, g.asked = map[string][]netip.Addr{}, time.Now()
	for i, id := range others {
		g.known[id] = answers[i]
	}
	return true
}

// want returns the hosts that may send to the backup daemon of this host.
func (g *syncGuard) want() syncSenders {
	if t := g.table(); t.Len() == 0 || t.LeavesVIPs() {
		g.foreign = time.Now()
	}
	daemon := g.backup()
	if daemon == (ipvs.Daemon{}) || daemon.Interface == syncd.Loopback || time.Since(g.foreign) < syncGuardRound {
		return syncSenders{}
	}
	var from []netip.Addr
	for _, addrs := range g.known {
		if addrs == nil {
			return syncSenders{}
		}
		from = append(from, addrs...)
	}
	slices.SortFunc(from, netip.Addr.Compare)
	return syncSenders{netip.AddrPortFrom(daemon.Group, daemon.Port), slices.Compact(from)}
}

// Addresses returns the addresses from which this host sends connections, when it is active.
func (s *Sync) Addresses() ([]byte, error) {
	addrs := []netip.Addr{}
	if name := s.cfg.Sync.Interface; name != "" {
		var err error
		if addrs, err = (syncd.Host{}).Addresses(name); err != nil {
			return nil, err
		}
	}
	return json.Marshal(addrs)
}
