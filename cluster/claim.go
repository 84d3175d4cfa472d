package cluster

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// Limits of a Claim in a hello.
const (
	maxHandicaps    = 16
	maxHandicapText = 300 // bytes
)

// A Claim is what a director says about a failback to it, or away from it.
type Claim struct {
	// Preference is the operator's. That of the director's Fitness may be lower.
	Preference int        `json:"preference"`
	Handicaps  []Handicap `json:"handicaps,omitempty"`
}

// A Handicap makes a director serve worse, although it may leave it eligible. A failback is never needed, so it goes
// to no director that has a handicap which the leader lacks.
type Handicap struct {
	Key    string `json:"key,omitempty"` // equal on directors that share the handicap; "": none shares it
	Why    string `json:"why"`           // for people, as is Remedy
	Remedy string `json:"remedy,omitempty"`
	Pins   bool   `json:"pins,omitempty"` // no failback leaves this director either
	// Spares has the slots whose failbacks the handicap does not concern.
	Spares slot.Set `json:"spares,omitempty"`
}

// A helloClaim is the part of a hello that a director with Config.Failback or Group.Failback adds.
type helloClaim struct {
	Claim
	Warm bool `json:"warm,omitempty"` // the result of Config.Warm
}

// claim returns this node's Claim, within its limits.
func (b *base) claim() Claim {
	if b.cfg.Claim == nil {
		return Claim{Preference: b.fitness().Preference}
	}
	return b.cfg.Claim().bounded()
}

func (c Claim) bounded() Claim {
	if more := len(c.Handicaps) - (maxHandicaps - 1); more > 1 { // what the others cannot compare is not shared
		rest := c.Handicaps[maxHandicaps-1:]
		pins := slices.ContainsFunc(rest, func(h Handicap) bool { return h.Pins })
		last := Handicap{Why: shorten.AndMore(rest[0].Why, more), Remedy: rest[0].Remedy, Pins: pins, Spares: rest[0].Spares}
		for _, h := range rest {
			last.Spares &= h.Spares
		}
		c.Handicaps = append(c.Handicaps[:maxHandicaps-1:maxHandicaps-1], last)
	}
	c.Handicaps = slices.Clone(c.Handicaps)
	for i := range c.Handicaps {
		for _, text := range []*string{&c.Handicaps[i].Key, &c.Handicaps[i].Why, &c.Handicaps[i].Remedy} {
			*text = (*text)[:min(len(*text), maxHandicapText)]
		}
	}
	return c
}

// addClaim sets the fields of h that are about failback. forGroups says that a group has a failback.
func (b *base) addClaim(h *hello, forGroups bool) {
	if b.cfg.Failback <= 0 && !forGroups || b.cfg.Witness {
		return
	}
	h.Failback, h.Claim = b.cfg.Failback, &helloClaim{b.claim(), b.cfg.Warm == nil || b.cfg.Warm()}
}

// claimant returns the director that has sent h, as a leader with the claim own sees it.
func (h hello) claimant(own Claim) claimant { return h.claimantOf(slot.Default, "", own) }

// claimantOf is like claimant, for the owner of any slot. flags select its group in a command.
func (h hello) claimantOf(id slot.ID, flags string, own Claim) claimant {
	own.Handicaps = slices.DeleteFunc(slices.Clone(own.Handicaps), func(ours Handicap) bool { return ours.Spares.Has(id) })
	claim := h.Claim
	if claim == nil { // it has no failback
		claim = &helloClaim{Claim: Claim{Preference: h.Fitness.Preference}}
	}
	c := claimant{entry: h.entry, after: h.Failback, preference: claim.Preference}
	if i := slices.IndexFunc(claim.Handicaps, func(theirs Handicap) bool {
		return !theirs.Spares.Has(id) && (theirs.Key == "" || !slices.ContainsFunc(own.Handicaps, func(ours Handicap) bool { return ours.Key == theirs.Key }))
	}); i >= 0 {
		c.obstacle = claim.Handicaps[i]
	} else if failed := h.Fitness.Failed; failed != nil {
		c.obstacle = Handicap{Why: "when it was last active: " + failed.Why(), Remedy: "repair that, then run: ipvs-ha transfer " + h.Name + flags}
	} else if i := slices.IndexFunc(own.Handicaps, func(ours Handicap) bool { return ours.Pins }); i >= 0 && !h.Fitness.Barred {
		c.obstacle = own.Handicaps[i]
		if id == slot.Default {
			c.obstacle.Why = "on the active director, " + c.obstacle.Why
		} else {
			c.obstacle.Why = "on the group's owner, " + c.obstacle.Why
		}
	}
	c.ready = c.obstacle == Handicap{} && claim.Warm && h.Fitness.Class == 0 && (h.Told == nil || h.Told.Class == 0)
	return c
}
