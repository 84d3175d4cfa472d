package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// A node whose disk is full or read-only keeps running. It tells the others in its hello, and all of them then avoid what
// would need that disk: changes, and elections that nobody could win. See damage.md.

const (
	troubledInterval = time.Second // between attempts to get out of a DiskTrouble
	reserveInterval  = time.Minute // between checks of the reserve otherwise
)

// A DiskTrouble says that a data directory takes no changes, because it is full or read-only.
type DiskTrouble = datadir.Trouble

// DiskTrouble returns that of this node, or nil. It does not wait.
func (n *Node) DiskTrouble() *DiskTrouble { return n.disk.Trouble() }

// A DiskError says that a request needs a disk that is full or read-only. Nothing was done. It matches ErrNoLeader.
type DiskError struct {
	Node  string // name
	Cause string // see DiskTrouble
}

func (e *DiskError) Error() string {
	return fmt.Sprintf("%s, so nothing was changed; %s", e.Reason(), DiskRemedy(e.Node))
}

func (e *DiskError) Unwrap() error { return ErrNoLeader }

// Reason returns the node and the cause, as a clause.
func (e *DiskError) Reason() string {
	return fmt.Sprintf("%s cannot write to its data directory (%s)", e.Node, e.Cause)
}

// DiskRemedy returns the remedy for a DiskTrouble of the node with that name.
func DiskRemedy(node string) string { return "make room on the disk of " + node + ", or repair it" }

// tendDisk keeps the reserve complete, and notices when a disk accepts writes again.
func (n *Node) tendDisk(ctx context.Context) error {
	var known *DiskTrouble
	for {
		if datadir.Refuses(known) {
			_ = n.disk.Works(ctx) // Trouble has the result
		}
		n.raft.store.Replenish()

		if trouble := n.disk.Trouble(); trouble != known {
			n.tellTrouble(ctx, known, trouble)
			known = trouble
		}

		interval := reserveInterval
		if known != nil {
			interval = troubledInterval
		}
		select {
		case <-ctx.Done():
			return nil
		case <-n.disk.Troubled:
		case <-time.After(interval):
		}
	}
}

// tellTrouble acts on a change of this node's DiskTrouble.
func (n *Node) tellTrouble(ctx context.Context, before, now *DiskTrouble) {
	n.cfg.OnChange()
	n.wakeLeader.Send()
	if now == nil {
		n.log.Info("the data directory accepts writes again", "directory", n.disk.Dir)
		return
	}
	n.log.Warn("the data directory does not accept writes; this node keeps running", "directory", n.disk.Dir, "error", now.Cause, "votes", !now.Refuses)

	// Idle nodes on the same storage must notice too, or they would seem fitter.
	if now.Refuses && !datadir.Refuses(before) {
		others, _ := n.raft.otherVoters()
		for _, s := range others {
			go func() {
				ctx, cancel := context.WithTimeout(ctx, n.requests.timeout)
				defer cancel()
				_ = n.probeDisk(ctx, n.raft.member(s))
			}()
		}
	}
}

// probeDisk returns nil when the member e, which may be this node, has completed a test write.
func (b *base) probeDisk(ctx context.Context, e entry) error {
	if e.ID == b.id {
		return b.disk.Works(ctx)
	}
	_, err := b.requests.Do(ctx, e.ID, e.Address, peer.Request{Method: methodProbeDisk})
	return err
}

// troubleOf returns the DiskTrouble of a member by its last hello, or nil. answers is false if there was none.
func (b *base) troubleOf(id string) (t *DiskTrouble, answers bool) {
	if id == b.id {
		return b.disk.Trouble(), true
	}
	h, answers := b.book.lastAnswers()[id]
	return h.Disk, answers
}

// Frozen returns why no change can be committed, if a disk is the cause. Otherwise it returns nil. It does not wait.
func (b *base) Frozen() *DiskError {
	var cause *DiskError
	voters, leader, able := b.raft.roster().voters, b.raft.leader().ID, 0
	for _, v := range voters {
		switch t, answers := b.troubleOf(v.ID); {
		case t != nil && v.ID == leader:
			return &DiskError{Node: b.raft.name(v.ID), Cause: t.Cause}
		case t != nil && (v.ID == b.id || !b.standsIn(v.ID)):
			cause = &DiskError{Node: b.raft.name(v.ID), Cause: t.Cause}
		case answers || b.standsIn(v.ID):
			able++
		}
	}

	if able > len(voters)/2 {
		return nil
	}
	return cause
}

// diskRefusal returns why this node refuses changes because of a disk, or nil. That is its own, which would keep it from
// applying them, or those of the members that must store them. It does not wait.
func (b *base) diskRefusal() *DiskError {
	if t := b.disk.Trouble(); t != nil {
		return &DiskError{Node: b.cfg.Node, Cause: t.Cause}
	}
	return b.Frozen()
}

// knownLeader is raftState.leader, but asks the hellos if this node cannot store the term that raft would need to follow.
func (b *base) knownLeader() entry {
	leader := b.raft.leader()
	if leader.ID != "" || !datadir.Refuses(b.disk.Trouble()) {
		return leader
	}

	var term uint64
	for _, s := range b.raft.servers() {
		if h := b.book.lastAnswers()[string(s.ID)]; h.Leader != nil && h.Leader.ID == h.ID && h.Term > term {
			leader, term = *h.Leader, h.Term
		}
	}
	return leader
}

// errNoElection means that too few voters can store a vote.
var errNoElection = errors.New("no election is possible")

// checkElection returns an error if test writes show that heir cannot be elected. It would depose this leader all the
// same. A voter that is silent or slow is left to raft. An error matches ErrRefused and errNoElection.
func (b *base) checkElection(ctx context.Context, heir string) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	type answer struct {
		id  string
		err error
	}
	voters := b.raft.roster().voters
	answers := make(chan answer, len(voters))
	for _, v := range voters {
		go func() { // not bound to ctx: canceling a request closes its connection
			ctx, cancel := context.WithTimeout(b.work, b.requests.timeout)
			defer cancel()
			server, _ := b.raft.server(v.ID)
			answers <- answer{v.ID, b.probeDisk(ctx, b.raft.member(server))}
		}()
	}

	var refusal error
	writers, heirWrites := 0, false
	for range voters {
		var a answer
		select {
		case a = <-answers:
		case <-ctx.Done():
			return refusal
		}

		switch hasAnswered := a.id == b.id || peer.Code(a.err) != "" && !errors.Is(a.err, ErrRefused); {
		case a.err == nil:
			writers++
			heirWrites = heirWrites || a.id == heir
		case hasAnswered:
			refusal = fmt.Errorf("%w: %w, because %s cannot write to its data directory: %v", ErrRefused, errNoElection, b.raft.name(a.id), a.err)
		}
		if heirWrites && writers > len(voters)/2 {
			return nil
		}
	}
	return refusal
}
