package connsync

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// A planned move waits for a proof in two steps. A probe shows that the owner's records reach the heir's backup daemon,
// and a comparison that begins afterwards shows that the heir has all older entries.

const (
	// reachTime is how long an owner waits for the probe. If the path is broken for good, the comparison must do.
	reachTime = 3 * time.Second
	proofPoll = 5 * time.Millisecond
	// urgePause is the least time between two comparisons for one proof. A template may need five.
	urgePause = 200 * time.Millisecond
	// outdatedTime is how long a new owner reports the outdated templates with which it has taken over.
	outdatedTime = 10 * time.Second
)

// A Proof is an heir's answer to peers.Prove.
type Proof struct {
	// Lacks says why no comparison has just found all connections; "" = one has.
	Lacks string `json:"lacks,omitempty"`
	// Relies means that the heir has the connections all the same if the owner's records reach it. Its comparisons are
	// too slow, or have failed for as long as the daemons need to repeat every connection in use.
	Relies bool `json:"relies,omitempty"`
}

// A takeover is what the last Proof found.
type takeover struct {
	at       time.Duration // since boot
	slots    slot.Set
	outdated int // templates
}

// Compares reports whether the directors compare the connections of t, so that a planned move can wait for a proof.
func (s *Sync) Compares(t ipvs.Table) bool { return s.standby != nil && s.Needed(t) && !t.LeavesVIPs() }

// AskProof implements cluster.Config.Proof.
func (s *Sync) AskProof(ctx context.Context, heir string, slots slot.Set) error {
	slots &= balanced(s.replica.Merged(), s.replica.State().Slots())
	if slots == 0 || !s.Compares(s.replica.State().Table()) {
		return nil
	}

	brief, cancel := context.WithTimeout(ctx, reachTime)
	reached := s.sender.Reach(brief, heir)
	cancel()

	proof, err := peers.Call[Proof](ctx, s.node, heir, peers.Prove, slots)
	switch {
	case err != nil:
		return err
	case !reached && s.sender.Works(heir): // the comparison may have come first
		return errors.New("the sync messages have only just begun to reach it")
	case proof.Lacks == "", proof.Relies && reached:
		return nil
	}
	return errors.New(proof.Lacks)
}

// balanced returns the slots that may have services.
func balanced(t ipvs.Table, m *slot.Map) (slots slot.Set) {
	for service := range t.Services() {
		if service.Key.FWMark != 0 {
			return m.InUse()
		}
		if t.AnycastOf(service.Key.Addr) == nil {
			slots = slots.With(m.Home(service.Key.Addr), true)
		}
	}
	return slots
}

// Prove answers peers.Prove. It compares this kernel's connections in the slots with those of their owner, and returns when
// none is missing, or after peers.CatchUpTimeout. No sync record changes the server of a template, so only a comparison
// keeps a move from undoing the newest changes.
func (s *Sync) Prove(ctx context.Context, owner string, slots slot.Set) (Proof, error) {
	if s.standby == nil {
		return Proof{Relies: true, Lacks: ErrNoConnections.Error()}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, peers.CatchUpTimeout)
	defer cancel()

	var urged time.Duration
	for asked := boottime.Now(); ; {
		now, e := boottime.Now(), s.evidence(owner, slots)
		proof := e.judge(now, asked)
		if proof.Lacks == "" || !notify.Sleep(ctx, proofPoll) {
			s.tookOver.Store(&takeover{now, slots, e.last.Outdated})
			return proof, nil
		}

		if now-urged >= urgePause {
			urged = now
			s.urge(slots)
		}
	}
}

// urge makes the comparisons of the slots begin at once.
func (s *Sync) urge(slots slot.Set) {
	if slots.Has(slot.Default) {
		s.standby.Urge()
	}
	if slots.Groups() != 0 {
		s.mesh.urged.Or(uint64(slots.Groups()))
		s.mesh.wake.Send()
	}
}

// evidence is what an heir knows about its copies of one owner's connections. Its times are since boot.
type evidence struct {
	programmed   bool          // the kernel has had the whole table
	daemon       bool          // the backup daemon runs
	linked       time.Duration // when the owner's link opened; 0 = it is not open
	proven       time.Duration // when the last comparison began that left none missing; 0 = never
	last         conns.Status
	untranslated bool // no comparison has copied the translations of source NAT since the link opened
}

// evidence gathers the evidence for slot.Default, or for groups.
func (s *Sync) evidence(owner string, slots slot.Set) evidence {
	e := evidence{programmed: !s.loop.Status().LastFull.IsZero(), daemon: s.backup() != (ipvs.Daemon{}), linked: s.receiver.Linked(owner)}
	e.untranslated = s.translations.Unproven(e.linked)&slots != 0 || s.translations.Refusal(slots) != nil

	if slots.Has(slot.Default) {
		if c := s.standby.Status(); c.Active == owner {
			e.last, e.proven = c, c.Proven
		}
		return e
	}

	if c := s.mesh.follower.Status(); c.Active == owner {
		e.last = c
	}
	e.proven = boottime.Now()
	for id := range slots.All() {
		e.proven = min(e.proven, time.Duration(s.mesh.compared[id].Load()))
	}
	return e
}

// judge returns the Proof for an owner that has asked at that time.
func (e evidence) judge(now, asked time.Duration) Proof {
	switch {
	case !e.programmed:
		return Proof{Lacks: "its kernel does not have the table yet"}
	case !e.daemon:
		return Proof{Lacks: "its backup daemon is not running"}
	case e.linked == 0:
		return Proof{Lacks: "the connection for sync messages is not open yet"}
	case e.proven >= max(asked, e.linked):
		return Proof{}
	}

	waited := record{since: e.linked, failing: e.last.Failure != nil}
	proof := Proof{Lacks: "it is still copying them", Relies: !e.untranslated && e.proven >= e.linked || waited.givesUp(now, e.untranslated)}
	if e.last.Failure != nil {
		proof.Lacks = strings.ReplaceAll(e.last.Failure.Error(), "\n", "; ")
	} else if e.last.Began >= asked {
		proof.Lacks = "its kernel has not accepted all that it was given"
	}
	return proof
}

// Outdated returns the slots in which a move to this director would send persistent clients back to a former server.
func (s *Sync) Outdated() (slots slot.Set) {
	if s.standby == nil {
		return 0
	}
	if s.mesh.follower.Status().Outdated > 0 {
		slots = s.owners(s.node.State()).others[s.mesh.follower.Status().Active]
	}
	return slots.With(slot.Default, s.standby.Status().Outdated > 0)
}

// inheritedOutdated returns the number of outdated templates with which this director has just taken over.
func (s *Sync) inheritedOutdated() int {
	t := cmp.Or(s.tookOver.Load(), &takeover{})
	if boottime.Now()-t.at > outdatedTime || s.leases()&t.slots == 0 {
		return 0
	}
	return t.outdated
}
