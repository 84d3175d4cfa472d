package pair

import (
	"cmp"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/twin"
)

// A Sender is what a beacon says about its director.
type Sender struct {
	ID, Address string
	Cluster     string // id
	FormerID    string // an id of that cluster before a recovery; they take turns
	Details
}

// Details are missing in the beacons of the first release with pairs. Such a peer is excluded, but must still be heard.
type Details struct {
	Run      twin.Run
	Echo     uint64 // the ID of the last other Run that it has heard with its own node id
	Clock    int64  // Unix time in nanoseconds
	Name     string
	Peer     string // id of the node with which it follows the rules
	Partner  string // id of the other voter; "": it has none
	Whole    bool   // the two renew a majority lease
	Index    uint64 // of the last entry in its log
	FormerBy string // id of the node that recovered FormerID; "": the sender
	VIPs     VIPs
}

// Known reports whether the beacon had details.
func (d *Details) Known() bool { return d.Run.ID != 0 }

// lone reports whether the director has a partner, without whose vote it can have committed nothing, and lacks it now.
func (d *Details) lone() bool { return d.Partner != "" && !d.Whole }

// Self is who a director is. The Machine sets FormerID, FormerBy and Echo.
type Self struct {
	Sender
	Former      []string          // all ids of its cluster before recoveries
	RecoveredBy map[string]string // who recovered each of them; none: this node
}

// A Relation says what the sender of a beacon is to this director.
type Relation uint8

// The relations.
const (
	Unproven  Relation = iota // has this node's id, but may be a replay of an earlier run
	Partner                   // the other half of this pair
	Stale                     // was replaced or removed, and yields
	Newer                     // this director was replaced or removed, and yields
	Successor                 // the partner has recovered the cluster: this director must join anew
	Rival                     // another cluster with the same VIPs, and either may have changes that the other lacks
	Stranger                  // another cluster with other VIPs
	Copy                      // runs with a copy of this node's data directory
	Original                  // this director is the copy, and must stop
)

// relate returns what o is to this director. The two come to matching results.
func (s *Self) relate(o *Other) Relation {
	switch {
	case o.ID == s.ID:
		return s.relateTwin(&o.Sender)
	case o.Cluster == s.Cluster:
		// A member's log contains that of a half that was removed.
		if partners := o.Partner == s.ID && o.ID == s.Partner; o.Known() && !partners && !s.Whole && (o.Whole || o.Index > s.Index) {
			return Newer
		}
		if o.ID == s.Partner {
			return Partner
		}
		return Stale
	case s.lone() && o.recoverer == s.Partner:
		return Successor
	case s.lone() && o.recoverer != "" && o.Index > s.Index && s.VIPs.overlap(o.VIPs):
		// With other VIPs it may be a removed half that was put to another use, and the two logs say nothing about each other.
		return Newer
	case !o.Known() && o.ID == s.Peer:
		// A peer that is superseded stops as soon as it hears so.
		if slices.Contains(s.Former, o.Cluster) && !o.Beacon.HearsPeer {
			return Stale
		}
		return Rival
	case slices.Contains(s.Former, o.Cluster):
		if !o.Known() || o.lone() && (o.Partner == cmp.Or(s.RecoveredBy[o.Cluster], s.ID) || s.Index > o.Index && s.VIPs.overlap(o.VIPs)) {
			return Stale
		}
	case s.unrelated(o):
		// Unrelated clusters can have one name. To yield must not leave a VIP without an owner.
		if s.VIPs == "" || s.VIPs != o.VIPs {
			return Stranger
		}
	}
	if s.mutual(&o.Sender) || s.VIPs.overlap(o.VIPs) {
		return Rival
	}
	return Stranger
}

// unrelated reports whether no common past of the two clusters is known.
func (s *Self) unrelated(o *Other) bool {
	return o.recoverer == "" && !o.related && o.ID != s.Peer && !slices.Contains(s.Former, o.Cluster)
}

// relateTwin needs proof that o runs now: it has heard this run. If it cannot hear, its clock must do, but only where
// a clock that was set back cannot make an earlier run at this place look like another.
func (s *Self) relateTwin(o *Sender) Relation {
	switch elsewhere := o.Address != s.Address && !o.Run.SamePlace(s.Run); {
	case !o.Known() || o.Run.ID == s.Run.ID:
		return Unproven
	case o.Echo != s.Run.ID && !(elsewhere && o.Clock > s.Run.Began):
		return Unproven
	case o.Run.Beats(s.Run):
		return Original
	}
	return Copy
}

// mutual reports whether both are the only voters of their clusters, and still each other's peers.
func (s *Self) mutual(o *Sender) bool {
	return o.ID == s.Peer && s.Partner == "" && (!o.Known() || o.Partner == "" && o.Peer == s.ID)
}

// trace notes what a beacon's FormerID tells about the history of its cluster.
func (s *Self) trace(o *Other) {
	if o.FormerID == "" {
		return
	}
	if o.FormerID == s.Cluster {
		o.recoverer = cmp.Or(o.FormerBy, o.ID)
	}
	o.related = o.related || slices.Contains(s.Former, o.FormerID)
}
