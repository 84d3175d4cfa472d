package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/grouplease"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/loan"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A setBackAnswer is what half of a pair tells a peer whose data directory is an older copy. See protocol.md: A disk that
// was set back.
type setBackAnswer struct {
	// Prefix means that the two are a pair, and that the caller's log is a prefix of this node's.
	Prefix bool       `json:"prefix"`
	Loan   loan.State `json:"loan"`
	// Promised is the longest lease that this node may have granted. Each lease of a pair needs its grant.
	Promised time.Duration `json:"promised"`
	// Heard means that beacons arrive under the caller's id.
	Heard bool `json:"heard"`
}

// answerSetBack serves methodSetBack.
func (n *Node) answerSetBack(from string, body []byte) ([]byte, error) {
	var end datadir.Mark
	if err := json.Unmarshal(body, &end); err != nil {
		return nil, err
	}

	rec := n.identity.Get()
	other, _ := n.otherHalf()
	return json.Marshal(setBackAnswer{
		Prefix:   other.ID == from && rec.Peer.ID == from && n.raft.store.Has(end),
		Loan:     rec.Loan,
		Promised: max(rec.Promised, rec.FormerPromised),
		Heard:    n.lending.hearsPeer(),
	})
}

// checkDirectory runs before raft starts. Errors match ErrCopied if this node is a copy of one that runs, and ErrDamaged
// if its log lacks an entry that it has once reported as committed, unless it may catch up.
func (n *Node) checkDirectory(ctx context.Context) error {
	informant, err := n.copies.refuse(ctx, n.lastIndex)
	if err != nil {
		return err
	}

	if informant.ID != "" {
		if err := n.resume(informant); err != nil {
			return err
		}
	}
	n.copies.record()
	return nil
}

// resume returns nil when this node may run with an older copy of its directory. from is the member that has noticed it.
func (n *Node) resume(from hello) error {
	older := func(more string) error {
		return datadir.Damaged(n.cfg.DataDir, datadir.LogName, fmt.Sprintf("is an older copy: it ends at entry %d, and %s knows that this node has had entry %d%s",
			n.lastIndex, from.Name, from.MemberCommitted[n.id], more))
	}

	// With any other voters in its old log, this node could decide something without the one that remembers.
	servers, end, err := n.readLog()
	if err != nil {
		return err
	}
	needsPeer := len(servers) == 2 && n.identity.Get().Peer.ID == from.ID
	for _, s := range servers {
		needsPeer = needsPeer && s.Suffrage == raft.Voter && (string(s.ID) == n.id || string(s.ID) == from.ID)
	}
	if !needsPeer {
		return older("")
	}

	answer, err := n.askSetBack(from.entry, end)
	if err != nil && !errors.Is(err, ErrRefused) { // the next start asks again
		return fmt.Errorf("the data directory %s is an older copy; ask %s whether this node can catch up: %w", n.cfg.DataDir, from.Name, err)
	}
	if !answer.Prefix {
		return older(", but cannot confirm that its own log continues this one")
	}
	lender, ok := n.identity.Get().Loan.SetBack(answer.Loan)
	if !ok {
		return older(", and one of the two may have accepted changes alone")
	}

	// The next start may not reach the peer. The copy's notes of who has its long promises would shorten its wait.
	promised := min(answer.Promised, timing.MaxLease)
	if _, err := n.identity.Update(func(r *record) error {
		r.Loan = lender
		r.FormerPromised = max(r.FormerPromised, promised)
		r.Binding, r.GroupNote = lease.Binding{}, grouplease.Note{}
		return nil
	}); err != nil {
		return fmt.Errorf("record that the data directory is an older copy: %w", err)
	}

	// The forgotten promises end meanwhile, and so do the beacons of this node's last run.
	n.log.Warn("the data directory is an older copy; this node catches up from its peer", "directory", n.cfg.DataDir, "peer", from.Name)
	n.joiner.setWaiting("its data directory is an older copy; it catches up from " + from.Name + " in a moment")
	notify.Sleep(n.work, timing.Outlast(max(promised, 2*n.cfg.Profile.Lease)))

	// A clone and its original compete for one address, so the lack of a second answer does not refute the first.
	if again, err := n.askSetBack(from.entry, end); err == nil {
		answer = again
	}
	if answer.Heard {
		return fmt.Errorf("node %s (%s) is already running, and %s hears it: %w, and this one is a copy; delete it (%s)", n.id, n.cfg.Node, from.Name, ErrCopied, n.cfg.DataDir)
	}
	return nil
}

func (n *Node) askSetBack(to entry, end datadir.Mark) (answer setBackAnswer, err error) {
	ctx, cancel := context.WithTimeout(n.work, n.requests.timeout)
	defer cancel()

	body, _ := json.Marshal(end) // only numbers
	data, err := n.requests.Do(ctx, to.ID, to.Address, peer.Request{Method: methodSetBack, Body: body})
	if err == nil {
		err = json.Unmarshal(data, &answer)
	}
	return answer, err
}
