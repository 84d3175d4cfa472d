package connsync

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// costTimeout is how long a comparison waits for the answer to peers.StreamCost.
const costTimeout = time.Second

// costs remembers the CPU time of the last complete stream of each name. All standbys get the same entries, and an owner
// may list far more than it sends, so only the owner can tell.
type costs struct {
	mu   sync.Mutex
	last map[string]time.Duration
}

// measure calls write, which writes the stream with that name.
func (c *costs) measure(stream string, write func() error) error {
	cost, err := conns.CPUTime(write)
	if err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil {
		c.last = map[string]time.Duration{}
	}
	c.last[stream] = cost
	return nil
}

// StreamCost answers peers.StreamCost.
func (s *Sync) StreamCost(_ context.Context, stream string) (time.Duration, error) {
	s.costs.mu.Lock()
	defer s.costs.mu.Unlock()

	cost, sent := s.costs.last[stream]
	if !sent {
		return 0, fmt.Errorf("this director has not sent the stream %q", stream)
	}
	return cost, nil
}

// askCost implements conns.Follower.Cost for a stream of connections and that of their translations.
func (s *Sync) askCost(connections, translations string) func(context.Context, string, bool) (time.Duration, error) {
	return func(ctx context.Context, id string, ofAlso bool) (time.Duration, error) {
		ctx, cancel := context.WithTimeout(ctx, costTimeout)
		defer cancel()

		stream := connections
		if ofAlso {
			stream = translations
		}
		return peers.Call[time.Duration](ctx, s.node, id, peers.StreamCost, stream)
	}
}

// listsOfDefault implements conns.Follower.Lists for the default group. An owner lists its whole table for it, for the mesh of
// the standby, and for its own mesh.
func listsOfDefault(t ipvs.Table) int {
	if len(t.Groups()) == 0 {
		return 1
	}
	return 3
}

// listsOfGroups implements conns.Follower.Lists for the mesh. An owner has one such list in each pause for all of its partners
// together, and one for itself.
func listsOfGroups(t ipvs.Table, partners int) int {
	lists := listsOfDefault(t)
	if onlyGroups(t) {
		lists--
	}

	partners = max(partners, 1)
	return (lists + partners - 1) / partners
}
