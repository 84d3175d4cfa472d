package newvips

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A director that no longer answers still counts as a holder for a while.
const (
	afterAnswer = 10 * time.Second // outlasts a restart of its agent, where the network cannot be asked
	afterProbe  = 2 * time.Second  // outlasts a few lost frames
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
	Steers   bool         `json:"steers,omitempty"`   // false: its release lacks Gate.steer
	Loads    []Load       `json:"loads,omitempty"`    // for each of Services; an older release gives none
	Busy     bool         `json:"busy,omitempty"`     // Loads, or the whole answer, did not come in time
}

// A finding is what one round has learned about one director.
type finding struct {
	id, node string
	Answer
	silent bool // Occupied is only what its host answers for on the network
}

// holders says, for each VIP that waits, which directors have it from another program, and until when that counts if they
// stay silent. Nobody writes to a published value.
type holders map[netip.Addr]map[string]time.Time

// with returns the holders of h and o. For a VIP that both have, o counts.
func (h holders) with(o holders) holders {
	all := holders{}
	maps.Copy(all, h)
	maps.Copy(all, o)
	return all
}

// judge returns which of the pending VIPs start, and why others wait. Only an owner starts a VIP without the word of
// every director: a standby that is cut off must not conclude that a holder is dead, and later tell the others.
func judge(pending []netip.Addr, findings []finding, before holders, owner bool, now time.Time) (start []netip.Addr, after holders) {
	started, after, complete := map[netip.Addr]bool{}, holders{}, true
	for _, f := range findings {
		maps.Copy(started, setOf(f.Started))
		complete = complete && !f.silent
		occupied := setOf(f.Occupied)
		for _, a := range pending {
			until := before[a][f.node]
			switch {
			case occupied[a] && f.silent:
				until = now.Add(afterProbe)
			case occupied[a]:
				until = now.Add(afterAnswer)
			case !f.silent || !now.Before(until):
				continue
			}
			if after[a] == nil {
				after[a] = map[string]time.Time{}
			}
			after[a][f.node] = until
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
