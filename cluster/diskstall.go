package cluster

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// olderPatience is the number of write limits after which a voter whose release makes no test writes counts as able
// to write. Shared storage has usually returned by then.
const olderPatience = 5

// dispensable reports whether this node may stop because a write has lasted so long. If the others cannot write either,
// as on shared storage, stopping would only take the VIPs away.
func (b *base) dispensable(ctx context.Context, lasted time.Duration) bool {
	if b.raft.Load() == nil || b.leaving.Load() || b.work.Err() != nil { // it serves nothing yet, or stops anyway
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, b.cfg.writeLimit)
	defer cancel()
	others, votes := b.raft.otherVoters()
	needed := len(others)/2 + 1
	if votes && !b.raft.paired.Load() {
		needed = (len(others)+1)/2 + 1
	}
	type answer struct{ writes, mayServe bool }
	answers := make(chan answer, len(others))
	for _, s := range others {
		go func() {
			e := b.raft.member(s)
			_, err := b.requests.Do(ctx, e.ID, e.Address, peer.Request{Method: methodProbeDisk})
			answers <- answer{writes(err, lasted >= olderPatience*b.cfg.writeLimit), !e.Witness && !b.book.lastAnswers()[e.ID].Fitness.Barred}
		}()
	}
	heir := b.cfg.Witness // which has no VIPs to leave
	for range others {
		if a := <-answers; a.writes {
			if needed, heir = needed-1, heir || a.mayServe; needed <= 0 && heir {
				return true
			}
		}
	}
	return false
}

// writes reports whether a voter with that answer to methodProbeDisk can write. older is the result for a release
// that does not know the request.
func writes(answer error, older bool) bool {
	return answer == nil || older && errors.Is(answer, ErrRefused) && strings.Contains(answer.Error(), unknownRequest)
}
