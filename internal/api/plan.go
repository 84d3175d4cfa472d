package api

import (
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Proposal is a change that is not made yet. One of Changes, Replace, Rollback and Drain is set.
type Proposal struct {
	Changes  []ipvs.Change  `json:"changes,omitempty"`
	Replace  *ipvs.Document `json:"replace,omitempty"`
	Rollback *uint64        `json:"rollback,omitempty"`
	Drain    *ipvs.Drain    `json:"drain,omitempty"`
	Only     ipvs.Scope     `json:"-"` // as in Write; query parameter
	Granted  ipvs.Scope     `json:"-"` // as in Write
	Cut      Cut            `json:"-"` // as in Write; query parameter
}

// QueryNow is the query parameter for a Cut.
const QueryNow = "now"

// Cut says when the connections of the servers that a change deletes end.
type Cut string

// The values of Cut.
const (
	CutLater         Cut = ""               // after the service's delete_delay, or the default delay
	CutNow           Cut = "true"           // at once
	CutUnlessWritten Cut = "unless-written" // at once, unless the service has a delete_delay
)

// LeavingServer is a server that keeps its open connections for a time after a change has deleted it.
type LeavingServer struct {
	Address netip.AddrPort `json:"address"`
	Delay   ipvs.Seconds   `json:"delay"`
}

// Plan is what a change would do to traffic.
type Plan struct {
	VIPs     *VIPChange `json:"vips,omitempty"` // nil: the addresses stay the same
	Warnings []Warning  `json:"warnings,omitempty"`
	Alone    string     `json:"alone,omitempty"` // the half of a pair that serves alone; see OnAlone
	// Changes says what a Rollback would change. nil: another kind of proposal.
	Changes *ChangeLines `json:"changes,omitempty"`
	// Leaving has the deleted servers that keep their connections for a time.
	Leaving []LeavingServer `json:"leaving,omitempty"`
}

// VIPChange lists the virtual addresses that a change adds, removes and moves, sorted, and the groups that it affects.
type VIPChange struct {
	Added   []netip.Addr `json:"added,omitempty"`
	Removed []netip.Addr `json:"removed,omitempty"`

	Grouped   []netip.Addr `json:"grouped,omitempty"`   // they move from the active director to an anycast group
	Ungrouped []netip.Addr `json:"ungrouped,omitempty"` // they move the other way
	Regrouped []netip.Addr `json:"regrouped,omitempty"` // they stay in the table, and enter or leave a group with one owner

	Groups []GroupChange `json:"groups,omitempty"` // sorted by name
}

// GroupChange is what a change does to a group of either kind.
type GroupChange struct {
	Name   string `json:"name"`
	Change string `json:"change"` // as text: "added", "removed", or "changed" with the details
}

// Warning is a way in which a change may stop traffic.
type Warning struct {
	Code    string `json:"code"`             // later versions may add codes
	Message string `json:"message"`          // with the objects, the cause and the remedy
	Blocks  bool   `json:"blocks,omitempty"` // the change is refused without Write.Force
}
