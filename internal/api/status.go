package api

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Severity is the severity of a Fault.
type Severity string

// The severities, most serious first.
const (
	Outage    Severity = "outage"    // clients get nothing, as when no director is serving, or a VIP has two owners
	Attention Severity = "attention" // an operator must act: service, failover or writes are impaired, or the next failure is an outage
	Note      Severity = "note"      // planned, temporary, or informational
)

// FaultCutOff is the code of an outage that may exist only from this node's point of view: a director that the node
// cannot reach may be serving.
const FaultCutOff = "cut-off"

// Fault is one problem, listed once for all nodes that have it.
type Fault struct {
	Code     string   `json:"code"` // machine-readable, such as no-ipvs; later versions may add codes
	Severity Severity `json:"severity"`
	Blocks   bool     `json:"blocks"` // a director with this fault cannot serve
	Nodes    []string `json:"nodes"`  // empty: the cluster as a whole
	Object   string   `json:"object,omitempty"`
	Message  string   `json:"message"`
	Remedy   string   `json:"remedy,omitempty"` // what an operator can do

	// The subject, for programs: the texts may change. Fields that do not apply are zero.
	Address   netip.Addr      `json:"address,omitzero"` // a virtual address
	Interface string          `json:"interface,omitempty"`
	Service   ipvs.ServiceKey `json:"service,omitzero"`
	Ports     ipvs.ServiceKey `json:"ports,omitzero"` // the only ports of Address or Service that it concerns
	Group     string          `json:"group,omitempty"`
	More      int             `json:"more,omitempty"` // further subjects with the same fault

	// Groups names the only groups for which a director's fault counts; DefaultGroup may be one. Empty: it counts for all.
	Groups ipvs.GroupNames `json:"groups,omitzero"`
	// Counts has the number of subjects in each of Groups, if the fault stands for those of several.
	Counts map[string]int `json:"counts,omitempty"`

	// Only an outage has these texts.
	Impact string `json:"impact,omitempty"` // what it means for clients, such as NOBODY SERVES
	Reason string `json:"reason,omitempty"` // Cause as a sentence; empty: use Cause
	// Everywhere is set if an outage comes from a check that fails wherever it runs, and so may be broken itself. It
	// says where, such as "every director".
	Everywhere string `json:"everywhere,omitempty"`

	// Unready means that a standby with this fault could not start its program. It stays eligible, as a last resort.
	Unready bool `json:"unready,omitempty"`
	// Planned means that a fault which is no note follows from an operator's choice, such as a drain. No wait ends it, so
	// a deployment may go on.
	Planned bool `json:"planned,omitempty"`
}

// Concerns reports whether a director's fault counts for the named group.
func (f Fault) Concerns(group string) bool { return f.Groups.IsZero() || f.Groups.Has(group) }

// Spares reports whether f concerns only other ports than that one.
func (f Fault) Spares(port ipvs.ServiceKey) bool {
	return f.Ports != ipvs.ServiceKey{} && !f.Ports.Covers(port.Protocol, netip.AddrPortFrom(port.Addr, port.Port))
}

// Cause returns nodes, object and message as one line.
func (f Fault) Cause() string {
	if !f.Groups.IsZero() && f.Group == "" {
		f.Message += " (for " + GroupsText(f.Groups.List()) + ")"
	}
	parts := []string{f.Message}
	if f.Object != "" {
		parts = []string{f.Object, f.Message}
	}
	if len(f.Nodes) > 0 {
		parts = append([]string{strings.Join(f.Nodes, ", ")}, parts...)
	}
	return strings.Join(parts, ": ")
}

// String returns the cause and its remedy as one line.
func (f Fault) String() string {
	if f.Remedy == "" {
		return f.Cause()
	}
	return f.Cause() + "; " + f.Remedy
}

// Serving describes the serving director: it has the lease and the virtual addresses, and its kernel balances the
// traffic of the table's services.
type Serving struct {
	Node    string `json:"node"`
	Seconds int64  `json:"seconds"` // since it began to serve
	Cause   string `json:"cause"`   // why this director, as text; empty: not known yet
	// CauseSeconds is the age of a Cause that tells how the director got its role. It exceeds Seconds if the VIPs came
	// later.
	CauseSeconds int64 `json:"cause_seconds,omitempty"`
	// First means that the director took over from no other, as at a first start.
	First bool `json:"first,omitempty"`
	// Alone means that half of a pair serves without a majority. Cause then says why. Seconds is 0 if only its
	// beacons are heard.
	Alone bool `json:"alone,omitempty"`
	// Changes is set with Alone, and says in words whether changes are accepted.
	Changes string `json:"changes,omitempty"`
	// VIPsWait means that the director has none of its VIPs yet, because another program still has them. Only
	// Status.Serving and GroupSummary.Owner have it.
	VIPsWait bool `json:"vips_wait,omitempty"`
}

// Headline returns the Judgement in one line. In an outage, the line gives the cause and the remedy. Otherwise it names
// the serving director, says how long it has been serving, and which directors serve the groups.
func (s Status) Headline() string {
	if s.Outage() != nil {
		return s.Outages()[0]
	}
	switch j := s.Judgement; {
	case j == nil || j.Title == "":
		return s.Cluster + ": " + s.WhoServes()
	case j.Service == ServiceNone, j.Service == ServicePartial && j.State != JudgedOK: // the clients come first
		return s.Cluster + ": " + j.Title + "; " + s.WhoServes()
	default:
		return s.Cluster + ": " + s.WhoServes() + "; " + j.Title
	}
}

// WhoServes describes the active director, and those that serve groups. It ignores the faults.
func (s Status) WhoServes() string {
	groups := s.groupsHeadline()
	switch {
	case groups == "":
		return s.activeHeadline()
	case s.VIPCount == 0:
		return groups
	}
	return s.activeHeadline() + "; " + groups
}

// OutageLine returns one line that says what nobody serves, with the cause and the remedy.
func (s Status) OutageLine(f Fault) string {
	if f.Reason != "" {
		f.Nodes, f.Object, f.Message = nil, "", f.Reason
	}
	f.Groups = ipvs.GroupNames{} // the impact names them
	return fmt.Sprintf("%s: %s: %s", s.Cluster, f.Impact, f)
}

// activeHeadline describes the active director.
func (s Status) activeHeadline() string {
	switch {
	case s.Serving == nil:
		return "NOBODY SERVES"
	case s.Services+s.VIPCount+len(s.Groups) == 0:
		return fmt.Sprintf("nothing to serve: the table is empty; %s is ready", s.Serving.Node)
	case s.Serving.VIPsWait:
		return s.Serving.Node + " is ready to take over"
	case s.Serving.Alone:
		return fmt.Sprintf("%s serves alone: %s", s.Serving.Node, s.Serving.Cause)
	}
	line := s.Serving.Node + " serves"
	if s.Serving.Seconds > 0 {
		line = fmt.Sprintf("%s has been serving for %s", s.Serving.Node, Age(s.Serving.Seconds))
	}
	if s.Serving.Cause != "" && !s.hasPastCause(s.Serving) {
		line += ": " + s.Serving.Cause
	}
	return line
}

// LastMove returns a line that says when and why owner got its role, or "" if nothing has moved or that is not known.
// owner may be nil. The cause may quote a fault that has long ended, so the line marks it as a record.
func (s Status) LastMove(owner *Serving) string {
	if owner == nil || owner.Cause == "" || owner.First || !s.hasPastCause(owner) {
		return ""
	}
	return fmt.Sprintf("last move, as logged %s ago: %s", Age(max(owner.CauseSeconds, owner.Seconds)), owner.Cause)
}

// hasPastCause reports whether the cause of owner is history. That holds if the director itself has
// reported it, unless it serves alone. Without its report, the cause says why it is believed to serve now.
func (s Status) hasPastCause(owner *Serving) bool {
	reported := slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return n.Name == owner.Node && n.State != StateUnreachable })
	return reported && !owner.Alone
}

// Outage returns the first fault because of which clients get nothing, or a VIP has two owners, or nil. Serving may
// be set even so, as when the tracked program is dead on the serving director.
func (s Status) Outage() *Fault {
	if len(s.Faults) > 0 && s.Faults[0].Severity == Outage {
		return &s.Faults[0]
	}
	return nil
}

// NeedsAttention returns the faults that an operator must act on.
func (s Status) NeedsAttention() []Fault {
	faults := []Fault{}
	for _, f := range s.Faults {
		if f.Severity != Note {
			faults = append(faults, f)
		}
	}
	return faults
}

// Age formats a duration in its largest unit.
func Age(seconds int64) string {
	switch d := time.Duration(seconds) * time.Second; {
	case d < time.Minute:
		return fmt.Sprintf("%d s", seconds)
	case d < time.Hour:
		return fmt.Sprintf("%d min", seconds/60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", seconds/3600)
	}
	return fmt.Sprintf("%d days", seconds/86400)
}
