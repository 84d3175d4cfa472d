package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

const (
	maxAnswering = 16              // streams that a node sends at once: all other directors may compare connections together
	formerStream = 3 * time.Second // for the same caller's previous stream to end
)

// Stream asks the Config.Stream of the member with that id for a byte stream of unlimited
// length and waits until the first bytes or the end arrive. Read returns io.EOF only if the member has
// sent everything. It fails if nothing arrives for 10 seconds. An error from the member arrives as text.
//
// The caller must close the stream. It is also closed when ctx ends. Read promptly: the member
// abandons the stream if the caller reads nothing for 10 seconds.
func (n *Node) Stream(ctx context.Context, id, method string) (io.ReadCloser, error) {
	e := n.entryOf(id)
	r, err := n.requests.Receive(ctx, id, e.Address, method)
	switch {
	case errors.Is(err, peer.ErrNotSent):
		return nil, unreachable(err)
	case err != nil:
		return nil, unanswered(method, e, err)
	}
	return r, nil
}

// DialSync opens a connection to the Config.Sync of the member with that id, encrypted if the cluster has a secret. The
// caller must close it.
func (n *Node) DialSync(ctx context.Context, id string) (net.Conn, error) {
	return n.dial(ctx, peer.StreamSync, id, n.entryOf(id).Address)
}

// answerStream serves one stream.
func (n *Node) answerStream(ctx context.Context, from peer.Preface, method string, w io.Writer) error {
	if err := n.checkMember(from); err != nil {
		return err
	}
	end, err := n.answering.begin(ctx, answer{from.ID, method})
	if err != nil {
		return err
	}
	defer end()
	if method == streamState {
		return n.auditor.answerState(w)
	}
	return n.cfg.Stream(ctx, from.ID, method, w)
}

// An answer identifies a stream that this node sends.
type answer struct{ to, method string }

// An answering limits the streams that a node sends: one per method and member, and maxAnswering
// in total.
type answering struct {
	mu    sync.Mutex
	ended map[answer]chan struct{} // one per active stream; closed when the stream ends
}

// begin returns when a may be sent. The caller must call end. A member that has closed a stream may ask
// again at once, so begin waits for the previous stream.
func (s *answering) begin(ctx context.Context, a answer) (end func(), _ error) {
	ctx, cancel := context.WithTimeout(ctx, formerStream)
	defer cancel()
	for {
		s.mu.Lock()
		former := s.ended[a]
		if former == nil {
			break
		}
		s.mu.Unlock()
		select {
		case <-former:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: this node is still answering an earlier request from the caller", ErrRefused)
		}
	}
	defer s.mu.Unlock()
	if len(s.ended) >= maxAnswering {
		return nil, fmt.Errorf("%w: this node is already sending %d streams; try again later", ErrRefused, maxAnswering)
	}
	if s.ended == nil {
		s.ended = map[answer]chan struct{}{}
	}
	ended := make(chan struct{})
	s.ended[a] = ended
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.ended, a)
		close(ended)
	}, nil
}
