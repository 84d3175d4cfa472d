package api

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// What a director does for a group.
const (
	GroupServing   = "serving"   // it is the owner, or routers prefer it for an anycast group
	GroupReserve   = "reserve"   // routers use it only if no director serves the anycast group
	GroupWithdrawn = "withdrawn" // it is not the owner, or announces nothing
)

// DefaultGroup is the name of the VIPs outside groups. They belong to the active director, and no list of groups has them.
const DefaultGroup = slot.DefaultName

// GroupStatus is the state of a group on one director.
type GroupStatus struct {
	Name   string `json:"name"`
	State  string `json:"state"`            // GroupServing, GroupReserve or GroupWithdrawn; of the best of its addresses
	Reason string `json:"reason,omitempty"` // why the director does not serve all of its addresses
	// Seconds is the time since the director began to serve the group; 0 if it does not serve it.
	Seconds int64         `json:"seconds,omitempty"`
	Traffic *GroupTraffic `json:"traffic,omitempty"` // nil: not known, as for a group without services

	// Only a group with one owner has these. Its State is GroupServing or GroupWithdrawn.
	OneOwner bool        `json:"one_owner,omitempty"`
	Eligible bool        `json:"eligible,omitempty"` // nothing speaks against this director as the owner
	Share    *GroupShare `json:"share,omitempty"`    // a pointer, because programs may compare values of GroupStatus
}

// GroupShare is a director's part in a group with one owner. Each field means for that group what the field of NodeStatus
// means for the default group.
type GroupShare struct {
	Serving   *Serving `json:"serving,omitempty"`
	Obstacles []string `json:"obstacles,omitempty"`
	Primary   string   `json:"primary,omitempty"`
	Fence     string   `json:"fence,omitempty"`
	VIPCount  int      `json:"vip_count"`
	Stretch   *Stretch `json:"stretch,omitempty"`
}

// GroupTraffic is what the services of a group receive on one director. Rates are averages over the last few seconds.
type GroupTraffic struct {
	PacketsPerSecond     uint64 `json:"packets_per_second"`
	ConnectionsPerSecond uint64 `json:"connections_per_second"`
	AgeSeconds           int64  `json:"age_seconds"` // since the director read the counters
}

// Group returns the state of the named group on n. Its State is empty if n does not report the group.
func (n NodeStatus) Group(name string) GroupStatus {
	for _, g := range n.Groups {
		if g.Name == name {
			return g
		}
	}
	return GroupStatus{Name: name}
}

// For returns n as if the named group, which has one owner or is DefaultGroup, were the only one: State, Serving,
// Eligible, Obstacles, Primary, Fence, VIPCount, Stretch, Track and Faults are those for that group. VIPs lists the
// addresses of all groups, or none if that list is cut short. A director that does not report the group is a standby that is not eligible.
func (n NodeStatus) For(group string) NodeStatus {
	n.Track = slices.DeleteFunc(slices.Clone(n.Track), func(t Tracked) bool { return !t.Concerns(group) })
	n.Faults = slices.DeleteFunc(slices.Clone(n.Faults), func(f Fault) bool { return !f.Concerns(group) })
	if n.VIPCount > len(n.VIPs) && slices.ContainsFunc(n.Groups, func(g GroupStatus) bool { return g.OneOwner }) {
		n.VIPs = nil
	}
	if group == DefaultGroup {
		for _, g := range n.Groups {
			if g.Share != nil {
				n.VIPCount -= g.Share.VIPCount
			}
		}
		return n
	}
	if n.Role != RoleDirector || n.State == StateUnreachable {
		return n
	}
	g := n.Group(group)
	s := cmp.Or(g.Share, &GroupShare{Obstacles: []string{"does not know the group yet"}})
	n.Serving, n.Eligible, n.Obstacles, n.Primary = s.Serving, g.Eligible, s.Obstacles, s.Primary
	n.State, n.Fence, n.VIPCount, n.Stretch = StateStandby, s.Fence, s.VIPCount, s.Stretch
	if s.Serving != nil {
		n.State = StateActive
	}
	return n
}

// Concerns reports whether t counts for the named group.
func (t Tracked) Concerns(group string) bool { return t.Groups.IsZero() || t.Groups.Has(group) }

// GroupsText names some groups in a few words, such as "groups a, b".
func GroupsText(names []string) string {
	if len(names) == 1 {
		return "group " + names[0]
	}
	return "groups " + shorten.Sentence(names, headlineGroups, shorten.Of)
}

// Unready returns the first fault because of which n could not start the program of the named group, or nil.
func (n NodeStatus) Unready(group string) *Fault {
	unready := func(f Fault) bool { return f.Unready && f.Concerns(group) }
	if i := slices.IndexFunc(n.Faults, unready); i >= 0 {
		return &n.Faults[i]
	}
	return nil
}

// OwnedGroups returns the names of the groups with one owner that n serves.
func (n NodeStatus) OwnedGroups() (names []string) {
	for _, g := range n.Groups {
		if g.OneOwner && g.State == GroupServing {
			names = append(names, g.Name)
		}
	}
	return names
}

// ServesGroups reports whether n serves any group, of either kind.
func (n NodeStatus) ServesGroups() bool {
	return slices.ContainsFunc(n.Groups, func(g GroupStatus) bool { return g.State == GroupServing })
}

// GroupSummary names the directors by what they do for a group.
type GroupSummary struct {
	Name      string       `json:"name"`
	VIPs      []netip.Addr `json:"vips"`                // the first MaxGroupVIPs
	VIPCount  int          `json:"vip_count"`           // all of them
	ServeOne  bool         `json:"serve_one,omitempty"` // only the active director is meant to serve
	OneOwner  bool         `json:"one_owner,omitempty"` // it is no anycast group, and Serving should have one name
	Serving   []string     `json:"serving"`
	Reserve   []string     `json:"reserve"`
	Withdrawn []string     `json:"withdrawn"`
	Unknown   []string     `json:"unknown"` // they cannot be reached, or do not know the group yet

	// Clients says what they get, such as ClientsServed. It is empty for a group without VIPs or services.
	Clients string `json:"clients,omitempty"`
	// Why says for people why Clients is not ClientsServed.
	Why string `json:"why,omitempty"`

	// Only a group with one owner has these.
	Owner   *Serving     `json:"owner,omitempty"`   // nil: no director is serving it
	Standby []string     `json:"standby,omitempty"` // the other directors that are eligible for it
	Prefer  []string     `json:"prefer,omitempty"`  // from the table
	Waiting []netip.Addr `json:"waiting,omitempty"` // those of VIPs that nobody serves, because they are changing groups
}

// Owner returns the serving director of a group with one owner or of DefaultGroup, or nil.
func (s Status) Owner(group string) *Serving {
	if group == DefaultGroup {
		return s.Serving
	}
	for _, g := range s.Groups {
		if g.Name == group {
			return g.Owner
		}
	}
	return nil
}

// MaxGroupVIPs is the maximum number of addresses in a GroupSummary.
const MaxGroupVIPs = 100

// headlineGroups is the number of groups that a headline names.
const headlineGroups = 3

// groupsHeadline says which directors carry the groups. It leaves out those that nobody announces: they are outages.
func (s Status) groupsHeadline() string {
	var weak []string
	parts := s.ownersHeadline()
	for _, g := range s.Groups {
		switch directors := len(g.Serving) + len(g.Reserve) + len(g.Withdrawn) + len(g.Unknown); {
		case g.OneOwner:
		case len(g.Serving) == 1:
			parts = append(parts, fmt.Sprintf("%s serves group %s", g.Serving[0], g.Name))
		case len(g.Serving) > 1:
			parts = append(parts, fmt.Sprintf("%d of %d directors serve group %s", len(g.Serving), directors, g.Name))
		case len(g.Reserve) > 0:
			weak = append(weak, "only reserves carry group "+g.Name)
		}
	}
	parts = append(weak, parts...)
	return shorten.List(parts[:min(len(parts), headlineGroups)], len(parts), "; ")
}

// ownersHeadline says for each director which groups with one owner it has.
func (s Status) ownersHeadline() (parts []string) {
	owned := map[string][]string{} // by the beginning of the part
	for _, g := range s.Groups {
		if g.Owner == nil {
			continue
		}
		verb := " serves"
		if len(g.Serving) == 0 { // it sent no report
			verb = " may serve"
		} else if g.Owner.VIPsWait {
			verb = " is ready to take over"
		} else if g.Owner.Alone {
			verb = " alone serves"
		}
		owned[g.Owner.Node+verb] = append(owned[g.Owner.Node+verb], g.Name)
	}
	for _, who := range slices.Sorted(maps.Keys(owned)) {
		what := GroupsText(owned[who])
		if len(owned[who]) > headlineGroups {
			what = fmt.Sprint(len(owned[who]), " groups")
		}
		parts = append(parts, who+" "+what)
	}
	return parts
}

// Outages returns a line for each outage. Groups with one owner share a line if their outages have the same cause.
func (s Status) Outages() (lines []string) {
	var first []Fault
	likewise := map[int][]string{}
	for _, f := range s.Faults {
		owned := func(f Fault) bool { return f.Group != "" && f.Groups.Has(f.Group) && !f.Address.IsValid() }
		i := slices.IndexFunc(first, func(o Fault) bool {
			return owned(f) && owned(o) && o.Code == f.Code && o.Reason == f.Reason && o.Remedy == f.Remedy
		})
		switch {
		case f.Severity != Outage:
		case i < 0:
			first = append(first, f)
		default:
			likewise[i] = append(likewise[i], f.Group)
		}
	}
	for i, f := range first {
		if names := likewise[i]; len(names) > 0 {
			f.Impact += " (likewise " + GroupsText(names) + ")"
		}
		lines = append(lines, s.OutageLine(f))
	}
	return lines
}
