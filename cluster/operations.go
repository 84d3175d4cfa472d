package cluster

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// Transfer transfers leadership to the member with that name or id. If nameOrID is "", it
// chooses the best director. It returns once that member leads. A non-voter gets a vote first. A witness is refused while a
// director could lead. Any member may call it. Errors match ErrNotFound, ErrRefused,
// ErrNoLeader or ErrUnknown.
func (n *Node) Transfer(ctx context.Context, nameOrID string) error {
	ctx, cancel := context.WithTimeout(ctx, n.forwarder.leaderTimeout()+maxGateWait+changeTimeout+n.cfg.Profile.Stretch) // see taskTimeout
	defer cancel()
	target, err := n.forwarder.do(ctx, methodTransfer, []byte(nameOrID), false)
	if err != nil {
		return fmt.Errorf("transfer the active role: %w", err)
	}

	ctx, cancel = context.WithTimeout(ctx, n.forwarder.leaderTimeout()+changeTimeout)
	defer cancel()
	for n.raft.leader().ID != string(target) {
		if !notify.Sleep(ctx, pollInterval) {
			return fmt.Errorf("transfer the active role: %w: %s has not taken over yet", ErrUnknown, n.book.get(string(target)).Name)
		}
	}
	return nil
}

// RemoveMember permanently removes the member with that name or id. The member can join again
// only as a new node, with an empty data directory. Any member may call it. Errors match
// ErrNotFound, ErrRefused, ErrNoLeader or ErrUnknown.
func (n *Node) RemoveMember(ctx context.Context, nameOrID string) error {
	if _, err := n.forwarder.do(ctx, methodRemove, []byte(nameOrID), false); err != nil {
		return fmt.Errorf("remove member %s: %w", nameOrID, err)
	}
	return nil
}

// ReplaceMember replaces the member with that name or id with the new node that is waiting to join
// under the same name. The operator confirms that the old member is gone for good. Any member
// may call it. Errors match ErrNotFound, ErrRefused (also when no such node is waiting, or when the
// old member answers), ErrNoLeader or ErrUnknown.
func (n *Node) ReplaceMember(ctx context.Context, nameOrID string) error {
	if _, err := n.forwarder.do(ctx, methodReplace, []byte(nameOrID), false); err != nil {
		return fmt.Errorf("replace member %s: %w", nameOrID, err)
	}
	return nil
}

// Call sends a request to the Config.Handler of the member with that id, which may be this
// node. An error from the Handler arrives as text. The error does not name the
// member if it did not answer.
func (n *Node) Call(ctx context.Context, id, method string, body []byte) ([]byte, error) {
	if id == n.id {
		return n.cfg.Handler(ctx, id, method, body)
	}
	e := n.entryOf(id)
	answer, err := n.requests.Do(ctx, id, e.Address, peer.Request{Method: methodCall, Agent: method, Body: body})
	switch {
	case err == nil:
		return answer, nil
	case errors.Is(err, peer.ErrNotSent) && !errors.Is(err, ErrTooLarge):
		return nil, unreachable(err)
	}
	return nil, unanswered(method, e, err)
}

// entryOf returns what this node knows about the node with that id.
func (b *base) entryOf(id string) entry {
	if s, ok := b.raft.server(id); ok {
		return b.raft.member(s)
	}
	return b.book.get(id)
}

// unreachable returns the error for a node that has not received a request because of err.
func unreachable(err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok { // the full text would repeat the address
		err = errno
	}
	return fmt.Errorf("it cannot be reached (%w)", err)
}

// unanswered returns the error for a request that the node e has answered with err, or not at all.
func unanswered(method string, e entry, err error) error {
	if peer.Code(err) == "" {
		return fmt.Errorf("it did not answer: %w", err)
	}
	return fmt.Errorf("call %s of %s: %w", method, e.Name, err)
}
