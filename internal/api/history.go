package api

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Revision is a table in the history, and how it came about. The fields up to Message are empty if
// they are not known, as for the first revision in the history of a new cluster.
type Revision struct {
	Revision   uint64           `json:"revision"`
	Time       time.Time        `json:"time,omitzero"` // by the clock of Node
	By         string           `json:"by,omitempty"`
	Node       string           `json:"node,omitempty"` // that received the change
	Message    string           `json:"message,omitempty"`
	Difference *ipvs.Difference `json:"difference,omitempty"` // from the previous revision; nil if that was not kept
	Confirm    ipvs.Seconds     `json:"confirm,omitempty"`    // the time within which the change must be confirmed, counted from Time; 0: it no longer needs confirmation
	VIPs       *VIPChange       `json:"vips,omitempty"`       // nil: the same addresses as in the previous revision
	Changes    *ChangeLines     `json:"changes,omitempty"`    // nil: the previous revision was not kept

	// Foreign is set on the newest revision if it has changed something that a limited caller may not change.
	Foreign bool `json:"foreign,omitempty"`
}

// MaxChangeLines is the maximum length of ChangeLines.Lines.
const MaxChangeLines = 20

// ChangeLines says what a revision changed, in lines such as "web web1: weight 1 -> 5". They are for people, and do not
// contain what a health check sends, expects or runs.
type ChangeLines struct {
	Lines []string `json:"lines"`
	More  int      `json:"more,omitempty"` // lines that were left out
}

// TableChange is the difference between two tables: their settings, and the services that differ.
type TableChange struct {
	Before ipvs.Document `json:"before"`
	After  ipvs.Document `json:"after"`
}

// ChangeBetween returns the difference between two tables.
func ChangeBetween(before, after ipvs.Table) TableChange {
	change := TableChange{Before: before.Settings(), After: after.Settings()}
	change.Before.Services, change.After.Services = []ipvs.Service{}, []ipvs.Service{}
	for have, want := range ipvs.Unshared(before, after) {
		if have != nil && want != nil && have.Equal(want) {
			continue
		}
		if have != nil {
			change.Before.Services = append(change.Before.Services, *have)
		}
		if want != nil {
			change.After.Services = append(change.After.Services, *want)
		}
	}
	return change
}
