package connsync

import (
	"cmp"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// linkTime is how long a director waits for the links of another that is reachable, but has not said that it serves.
// That one may have no working kernel.
const linkTime = 5 * time.Second

// A partner is another reachable director, as sync sees it.
type partner struct {
	id, name string
	serves   bool     // an anycast group, by its own word
	linked   bool     // records travel in both directions
	owns     slot.Set // groups with one owner
	mayTell  bool     // the connections of such a group, whose owner is not known

	untranslated bool // it has translations of source NAT that this director has not copied, and that no daemon brings
}

// useful reports whether p is worth a comparison. An owner is without a link too: nobody else gives its connections.
func (p partner) useful() bool { return p.linked || p.owns != 0 }

// warmth decides when a director may begin to serve groups: the records of all serving directors arrive, its own reach
// them, and a comparison that began after that has finished. It does no I/O and reads no clock. Times are since boot.
type warmth struct {
	record                   // since is 0 while the links do not work
	began    time.Duration   // when the director last had to start over
	compared map[string]bool // since the links work, by id
	covered  slot.Set        // since then, with their owners
	waits    string          // why it is not eligible
}

// step returns the partner to compare with next, if that is what the director waits for. Once warm, it stays so.
func (w *warmth) step(now time.Duration, partners []partner) (compare string) {
	if w.eligible {
		return ""
	}
	for _, p := range partners {
		if !p.linked && (p.serves || now-w.began < linkTime) {
			w.since, w.waits = 0, "connection sync with "+p.name+" does not work yet"
			return ""
		}
	}
	if w.since == 0 {
		w.since, w.compared, w.covered, w.failing = now, map[string]bool{}, 0, false
	}
	// A serving director knows all connections of anycast groups. Without one, each reserve may have some of its own.
	served := slices.ContainsFunc(partners, func(p partner) bool { return p.serves && w.compared[p.id] })
	var lacking []partner
	for _, p := range partners {
		unproven := p.owns&^w.covered != 0 || p.linked && !w.compared[p.id] && (!served || p.mayTell)
		if unproven && !w.givesUp(now, p.untranslated) {
			lacking = append(lacking, p)
		}
	}
	if w.eligible = len(lacking) == 0; w.eligible {
		w.waits = ""
		return ""
	}
	next := lacking[max(slices.IndexFunc(lacking, func(p partner) bool { return p.serves }), 0)]
	w.waits = "copying the connections of " + next.name
	return next.id
}

// note records the result of a comparison that step has asked for.
func (w *warmth) note(id string, proven, failed bool) {
	w.compared[id], w.failing = proven, failed
}

// after returns the useful partner that follows the one with that id, or "" if there is none.
func after(partners []partner, id string) string {
	useful := slices.DeleteFunc(slices.Clone(partners), func(p partner) bool { return !p.useful() })
	if len(useful) == 0 {
		return ""
	}
	slices.SortFunc(useful, func(a, b partner) int { return cmp.Compare(a.id, b.id) })
	return useful[max(slices.IndexFunc(useful, func(p partner) bool { return p.id > id }), 0)].id
}
