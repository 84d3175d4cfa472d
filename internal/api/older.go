package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
)

// Agents of the first release send neither serving, faults nor changed. This file derives these fields,
// because their zero values would report an outage, or deny a change.

// Complete fills in Serving and Faults if n was decoded from a release that sends neither.
func (n *NodeStatus) Complete() {
	if n.Faults != nil {
		return
	}
	n.Faults = []Fault{}
	serves := n.State == StateActive && n.Fence != "shut" && n.Fence != "unknown"
	for _, e := range n.Errors {
		f := faultOf(fault.NodeError, e.Message)
		if n.State == StateUnreachable {
			f = faultOf(fault.Unreachable, e.Message)
		}
		if n.Drained && n.State != StateActive { // planned work
			f.Severity = Note
		}
		f.Object, f.Blocks = e.Object, e.Object == "table" || e.Object == "kernel"
		n.Faults, serves = append(n.Faults, f), serves && !f.Blocks
	}
	if serves {
		n.Serving = &Serving{Node: n.Name}
	}
}

// completeOlder fills in the status from an agent of the first release.
func (c *Client) completeOlder(ctx context.Context, s *Status) error {
	if s.Revision > 0 {
		view, err := c.Table(ctx, true)
		if err != nil {
			return err
		}
		s.Services, s.VIPCount = view.Table.Len(), len(view.Table.VIPs())
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.Complete()
		if n.Serving != nil && (s.Serving == nil || n.Name == s.Leader) {
			s.Serving = n.Serving
		}
		for _, f := range n.Faults {
			f.Nodes = []string{n.Name}
			s.Faults = append(s.Faults, f)
		}
	}
	s.Faults = append(s.NeedsAttention(), slices.DeleteFunc(s.Faults, func(f Fault) bool { return f.Severity != Note })...)
	if s.Serving == nil {
		f := faultOf(fault.Takeover, s.Leader+" leads, but does not serve")
		if s.Leader == "" {
			f = faultOf(fault.CutOff, "there is no leader")
		}
		f.Severity, f.Blocks = Outage, true
		s.Faults = slices.Insert(s.Faults, 0, f)
	}
	for _, text := range s.Warnings {
		f := faultOf(fault.NodeError, text)
		f.Severity = Note
		s.Faults = append(s.Faults, f)
	}
	s.Faults = append(s.Faults, faultOf(fault.Versions, "the agent runs an older release than this client, and reports neither versions nor all faults"))
	return nil
}

// correctOutage withdraws the outage that an agent of the second release reports while a director of
// the first one serves. Only such a director is active without a Pace.
func (s *Status) correctOutage() {
	i := slices.IndexFunc(s.Nodes, func(n NodeStatus) bool { return n.Name == s.Leader && n.Pace == nil && len(n.Faults) == 0 })
	outage := s.Outage()
	if i < 0 || outage == nil || s.Judgement != nil || len(s.Groups) > 0 || slices.Contains(outage.Nodes, s.Leader) {
		return
	}
	n := s.Nodes[i]
	n.Faults = nil
	if n.Complete(); n.Serving == nil {
		return
	}
	s.Nodes[i], s.Serving, outage.Severity = n, n.Serving, Attention
	if outage.Code == string(fault.Takeover) {
		s.Warnings = slices.DeleteFunc(s.Warnings, func(text string) bool { return text == outage.String() })
		s.Faults = s.Faults[1:]
	}
}

func faultOf(code fault.Code, message string) Fault {
	rule := code.Rule()
	return Fault{Code: string(code), Severity: Severity(rule.Severity), Nodes: []string{}, Message: message, Remedy: rule.Remedy}
}

// group returns the group that f concerns. An older agent names it only in Object.
func (f Fault) group() string { return cmp.Or(f.Group, strings.TrimPrefix(f.Object, "group ")) }

// writeAnswer is a WriteResult from any release.
type writeAnswer struct {
	WriteResult
	Changed *bool `json:"changed"`
}

func (a writeAnswer) result(w Write) WriteResult {
	r := a.WriteResult
	switch {
	case a.Changed != nil:
		r.Changed = *a.Changed
	case w.IfRevision != nil:
		r.Changed = r.Revision != *w.IfRevision
	default:
		r.Changed, r.Assumed = true, true
	}
	return r
}

// checkUnderstood refuses a write with a safeguard that the first release would ignore.
func (c *Client) checkUnderstood(ctx context.Context, w Write) error {
	if w.Confirm == 0 && len(w.Only) == 0 {
		return nil
	}
	_, err := c.Whoami(ctx) // as old as the safeguards, and open to every caller
	if err != nil && KindOf(err) == NotFound {
		return NewProblem(Refused, "nothing was changed: the agent runs an older release, which would ignore --confirm and --only; upgrade it")
	}
	return err
}

// undecodedList matches what releases without port lists say about one.
var undecodedList = regexp.MustCompile(`unknown scheme "tcp\+udp"|port "\d+[-,][-,\d]+" is not a number`)

// explainOlder replaces the error with which an older agent refuses to decode a newer feature.
func (c *Client) explainOlder(ctx context.Context, err error) error {
	if f, refused := feature.Refused(err); refused {
		// After an error, the message only lacks the name.
		view, _ := c.Table(ctx, true)
		return NewProblem(Refused, "nothing was changed: this change uses "+f.Name+", but "+cmp.Or(view.Node, "the agent")+" runs an older release; upgrade every member")
	}
	if strings.Contains(err.Error(), `unknown field "snat"`) || undecodedList.MatchString(err.Error()) {
		return NewProblem(Refused, "nothing was changed: this change uses source NAT or port lists, but the agent runs an older release; upgrade every member")
	}
	if strings.Contains(err.Error(), `unknown field "groups"`) {
		return NewProblem(Refused, "nothing was changed: this change uses groups, but the agent runs an older release; upgrade every member")
	}
	// The release that has only anycast groups has no code for these errors.
	for _, text := range []string{"only anycast groups are supported", `unknown field "prefer"`, "groupDocument.vips of type netip.Addr"} {
		if strings.Contains(err.Error(), text) {
			return NewProblem(Refused, "nothing was changed: this change uses groups with one owner, but the agent runs an older release; upgrade every member")
		}
	}
	return err
}

// MixedVersions returns a note if the members do not all run the same version.
func MixedVersions(members []Member) []Fault {
	names := map[string][]string{}
	for _, m := range members {
		if m.Version != "" || m.Reachable {
			version := release.Name(m.Version)
			names[version] = append(names[version], m.Name)
		}
	}
	if len(names) < 2 {
		return nil
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(names)) {
		nodes := strings.Join(names[version], ", ")
		if release.LacksDigest(version) {
			version = cmp.Or(version, "an older release") + ", whose table cannot be compared,"
		}
		parts = append(parts, fmt.Sprintf("%s on %s", version, nodes))
	}
	return []Fault{faultOf(fault.Versions, "the versions differ: "+strings.Join(parts, "; "))}
}
