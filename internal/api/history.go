package api

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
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

func (rs *resources) getHistory(w http.ResponseWriter, r *http.Request) error {
	revisions, err := rs.agent.History(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, orEmpty(revisions))
}

// History returns the newest 100 revisions of the table, oldest first.
func (c *Client) History(ctx context.Context) (revisions []Revision, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/history", nil, nil, &revisions)
	return revisions, err
}

func (rs *resources) getRevision(w http.ResponseWriter, r *http.Request) error {
	revision, err := pathRevision(r)
	if err != nil {
		return err
	}
	change, err := rs.agent.RevisionChange(r.Context(), revision)
	if err != nil {
		return err
	}
	change.Before.Services, change.After.Services = orEmpty(change.Before.Services), orEmpty(change.After.Services)
	withhold(w, r, &change.Before.Checks, &change.After.Checks)
	return writeLarge(w, r, func() any { return change })
}

// RevisionChange returns the change that produced a revision.
func (c *Client) RevisionChange(ctx context.Context, revision uint64) (change TableChange, err error) {
	_, err = c.do(ctx, http.MethodGet, revisionPath(revision), nil, nil, &change)
	return change, err
}

// postRollback restores the table of a revision. The body is a Write without changes.
func (rs *resources) postRollback(w http.ResponseWriter, r *http.Request) error {
	revision, err := pathRevision(r)
	if err != nil {
		return err
	}
	write := Write{Rollback: &revision}
	if err := readJSON(r, &write); err != nil {
		return err
	}
	if write.Replace != nil || write.Changes != nil {
		return NewProblem(Malformed, "a rollback has no changes")
	}
	return rs.write(w, r, write)
}

func (rs *resources) postConfirm(w http.ResponseWriter, r *http.Request) error {
	revision, err := pathRevision(r)
	if err != nil {
		return err
	}
	if err := rs.checkRevision(r, revision); err != nil {
		return err
	}
	return act(rs.agent, w, r, EventConfirmed, fmt.Sprintf("confirmed revision %d", revision), func(ctx context.Context) error { return rs.agent.Confirm(ctx, revision) })
}

// Confirm keeps the change with that revision, which is awaiting confirmation. It is safe to call again.
func (c *Client) Confirm(ctx context.Context, revision uint64) error {
	_, err := c.do(ctx, http.MethodPost, revisionPath(revision)+"/confirm", nil, struct{}{}, nil)
	return err
}

func revisionPath(revision uint64) string { return fmt.Sprintf("/v1/history/%d", revision) }

func pathRevision(r *http.Request) (uint64, error) {
	revision, err := strconv.ParseUint(r.PathValue("revision"), 10, 64)
	if err != nil {
		return 0, NewProblem(Malformed, fmt.Sprintf("revision %q: want a whole number", r.PathValue("revision")))
	}
	return revision, nil
}
