package newvips

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A director that no longer answers still counts as a holder for a while.
const (
	afterAnswer = 10 * time.Second // outlasts a restart of its agent, where the network cannot be asked
	afterProbe  = 2 * time.Second  // outlasts a few lost frames

	// minMisses is how many probes, of two questions each, must also stay unanswered. The limit on ARP frames can spread
	// them over more than those times.
	minMisses = 4
)

// A Question asks a director about VIPs that are new to the caller.
type Question struct {
	VIPs     []netip.Addr      `json:"vips"`
	Services []ipvs.ServiceKey `json:"services,omitempty"` // whose connections the director counts
}

// An Answer tells what a director knows about the VIPs of a Question.
type Answer struct {
	Started  []netip.Addr `json:"started,omitempty"`
	Revision uint64       `json:"revision,omitempty"` // of the table in which they had started
	Occupied []netip.Addr `json:"occupied,omitempty"` // another program has them on a VIP interface
	Steers   bool         `json:"steers,omitempty"`   // always true: without it, 0.8.0 would ask for a transfer in the owner's place
	Loads    []Load       `json:"loads,omitempty"`    // for each of Services
	Busy     bool         `json:"busy,omitempty"`     // Loads, or the whole answer, did not come in time
}

// A finding is what one round has learned about one director.
type finding struct {
	id, node string
	Answer
	silent bool     // Occupied is only what its host answers for on the network
	macs   []string // of that host
}

// holders says, for each VIP that waits, which directors have it from another program. Nobody writes to a published value.
type holders map[netip.Addr]map[string]hold

// A hold says how long a director that stays silent counts as a holder.
type hold struct {
	until  time.Time
	misses int // probes without an answer since it was last seen to have the VIP
}

// missed returns h after one more probe without an answer.
func (h hold) missed() hold { return hold{h.until, min(h.misses+1, minMisses)} }

func (h hold) ended(now time.Time) bool { return h.misses >= minMisses && !now.Before(h.until) }

// with returns the holders of h and o. For a VIP that both have, o counts.
func (h holders) with(o holders) holders {
	all := holders{}
	maps.Copy(all, h)
	maps.Copy(all, o)
	return all
}

// toProbe returns the VIPs about which the network must speak for the silent directors, the most urgent first. It leaves out
// those that the other directors' answers settle.
func toProbe(pending []vip.Address, findings []finding, before holders, now time.Time) []vip.Address {
	started, occupied := map[netip.Addr]bool{}, map[netip.Addr]bool{}
	for _, f := range findings {
		maps.Copy(started, setOf(f.Started))
		maps.Copy(occupied, setOf(f.Occupied))
	}

	const mayStart, isHeld, awaitsTime = 0, 1, 2
	type urgency struct {
		stage int
		until time.Time // the oldest comes first, so that all get their turn
	}
	var list []vip.Address
	urgencies := map[netip.Addr]urgency{}
	for _, v := range pending {
		a, u := v.Addr(), urgency{stage: mayStart}
		for _, f := range findings {
			switch h, held := before[a][f.node]; {
			case !held || !f.silent:
			case h.missed().ended(now):
				u.until = h.until
			case h.misses < minMisses:
				u = urgency{isHeld, h.until}
			default:
				u = urgency{awaitsTime, h.until}
			}
		}

		hasSilentHolder := !u.until.IsZero()
		if !started[a] && (hasSilentHolder || !occupied[a]) {
			list, urgencies[a] = append(list, v), u
		}
	}

	slices.SortStableFunc(list, func(a, b vip.Address) int {
		x, y := urgencies[a.Addr()], urgencies[b.Addr()]
		return cmp.Or(x.stage-y.stage, x.until.Compare(y.until))
	})
	return list
}

// judge returns which of the pending VIPs start, and why others wait. Only an owner starts a VIP without the word of
// every director: a standby that is cut off must not conclude that a holder is dead, and later tell the others.
func judge(pending []netip.Addr, findings []finding, unasked map[netip.Addr]bool, before holders, owner bool, now time.Time) (start []netip.Addr, after holders) {
	started, after, complete := map[netip.Addr]bool{}, holders{}, true
	for _, f := range findings {
		maps.Copy(started, setOf(f.Started))
		complete = complete && !f.silent
		occupied := setOf(f.Occupied)
		for _, a := range pending {
			h, held := before[a][f.node]
			switch {
			case occupied[a] && f.silent:
				h = hold{until: now.Add(afterProbe)}
			case occupied[a]:
				h = hold{until: now.Add(afterAnswer)}
			case !f.silent || !held:
				continue
			case unasked[a]:
			case h.missed().ended(now):
				continue
			default:
				h = h.missed()
			}
			if after[a] == nil {
				after[a] = map[string]hold{}
			}
			after[a][f.node] = h
		}
	}
	for _, a := range pending {
		if started[a] || after[a] == nil && (complete || owner) {
			start = append(start, a)
			delete(after, a)
		}
	}
	return start, after
}

// postpone returns start without the VIPs that still need their probe. Those keep their former holders in after.
func postpone(start []netip.Addr, unasked map[netip.Addr]bool, before, after holders) []netip.Addr {
	for _, a := range start {
		if unasked[a] && before[a] != nil {
			after[a] = before[a]
		}
	}
	return slices.DeleteFunc(start, func(a netip.Addr) bool { return unasked[a] })
}

// fault describes the wait of a, and returns false if it is not known to be held.
func (h holders) fault(a netip.Addr) (fault.Fault, bool) {
	if h[a] == nil {
		return fault.Fault{}, false
	}
	return fault.Fault{
		Code: fault.VIPWaits, Subject: fault.Subject{Address: a}, Object: "vip " + a.String(),
		Message: "not started, because another program has the address on " + strings.Join(slices.Sorted(maps.Keys(h[a])), ", "),
	}, true
}

// forgetRemoved deletes from started the VIPs that were missing from a table after the given revision: what has come back
// since is new again. Of the revisions before a restore, only the last is sure to be the cluster's and not the backup's.
func forgetRemoved(started map[netip.Addr]bool, revision uint64, state fsm.State) {
	newer, restored := state.Table(), false
	for _, r := range slices.Backward(state.History()) {
		if r.Number <= revision || len(started) == 0 {
			return
		}
		if !r.Table.SameVIPs(newer) {
			has := addressesOf(r.Table.AllVIPs())
			maps.DeleteFunc(started, func(a netip.Addr, _ bool) bool { return !has[a] })
		}
		if restored {
			return
		}
		newer, restored = r.Table, r.Restore
	}
}
