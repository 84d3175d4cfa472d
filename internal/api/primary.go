package api

import (
	"fmt"
	"slices"
	"strings"
)

// Values of NodeStatus.Primary: what a director's tracked objects with "primary: true" say.
const (
	PrimaryYes     = "yes"     // all pass
	PrimaryNo      = "no"      // one fails: the node is a replica
	PrimaryUnknown = "unknown" // one has no result
)

// Barred reports whether n must not serve, because it is not known to be the primary. Its first obstacle says so.
func (n NodeStatus) Barred() bool {
	return n.Primary == PrimaryNo || n.Primary == PrimaryUnknown || n.Doubt() != nil
}

// Doubt returns the fault that bars n although its primary check passes, or nil.
func (n NodeStatus) Doubt() *Fault {
	for i, f := range n.Faults {
		doubts := f.Code == "stale-primary" || f.Code == "primary-unconfirmed"
		if doubts && n.Primary == PrimaryYes && slices.Contains(n.Obstacles, f.Message) {
			return &n.Faults[i]
		}
	}
	return nil
}

// FailsRequired reports whether n must not serve, because of a tracked check with "required: true". Call it for one group.
func (n NodeStatus) FailsRequired() bool {
	return slices.ContainsFunc(n.Faults, func(f Fault) bool { return f.Blocks && f.Code == "tracked" })
}

// Fit reports whether n is eligible, or is a replica that would be eligible as the primary.
func (n NodeStatus) Fit() bool { return n.Eligible || n.Primary == PrimaryNo && len(n.Obstacles) == 1 }

// mayBePrimary reports whether n passes its primary check, and nothing bars it.
func (n NodeStatus) mayBePrimary() bool { return n.Primary == PrimaryYes && !n.Barred() }

// Contested returns a text for people if n may own a group as its primary, and another of nodes could serve as that too. A
// move could then give the group to a stale database. Otherwise it returns "". An owner is not always seen to serve, as
// while a cloud attaches an address, so n may own each group that no other node is seen to have.
func (n NodeStatus) Contested(nodes []NodeStatus) string {
	groups := []string{DefaultGroup}
	for _, g := range n.Groups {
		if g.OneOwner {
			groups = append(groups, g.Name)
		}
	}
	for _, group := range groups {
		owns := func(o NodeStatus) bool { return o.For(group).State == StateActive }
		if text := n.ContestedFor(group, nodes); text != "" && (owns(n) || !slices.ContainsFunc(nodes, owns)) {
			return text
		}
	}
	return ""
}

// ContestedFor is like Contested, for one group, whether or not n serves it.
func (n NodeStatus) ContestedFor(group string, nodes []NodeStatus) string {
	var rivals []string
	for _, o := range nodes {
		if (o.Name != n.Name || o.Address != n.Address) && o.For(group).mayBePrimary() {
			rivals = append(rivals, o.Name)
		}
	}
	if rivals == nil || !n.For(group).mayBePrimary() {
		return ""
	}
	of := " of group " + group
	if group == DefaultGroup {
		of = ""
	}
	return fmt.Sprintf("%s and %s claim to be the primary%s, so a move may lead clients to a stale database; demote all but one", n.Name, strings.Join(rivals, ", "), of)
}
