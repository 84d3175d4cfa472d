package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func (rs *resources) getHistory(w http.ResponseWriter, r *http.Request) error {
	revisions, err := rs.agent.History(r.Context())
	if err != nil {
		return err
	}

	if newest := len(revisions) - 1; newest > 0 && api.KindOf(rs.checkRevision(r, revisions[newest].Revision)) == api.Forbidden {
		revisions = slices.Clone(revisions)
		revisions[newest].Foreign = true
	}
	return writeJSON(w, orEmpty(revisions))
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

	var present api.TableView
	if len(callerOf(r).Grant().Only) > 0 {
		if present, err = rs.agent.Table(r.Context(), false); err != nil {
			return err
		}
	}
	withhold(w, r, present.Table, &change.Before.Checks, &change.After.Checks)
	return writeLarge(w, r, func() any { return change })
}

// postRollback restores the table of a revision. The body is a Write without changes.
func (rs *resources) postRollback(w http.ResponseWriter, r *http.Request) error {
	revision, err := pathRevision(r)
	if err != nil {
		return err
	}
	write := api.Write{Rollback: &revision}
	if err := readJSON(r, &write); err != nil {
		return err
	}
	if write.Replace != nil || write.Changes != nil {
		return api.NewProblem(api.Malformed, "a rollback has no changes")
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
	return act(rs.agent, w, r, api.EventConfirmed, fmt.Sprintf("confirmed revision %d", revision), func(ctx context.Context) error { return rs.agent.Confirm(ctx, revision) })
}

func pathRevision(r *http.Request) (uint64, error) {
	revision, err := strconv.ParseUint(r.PathValue("revision"), 10, 64)
	if err != nil {
		return 0, api.NewProblem(api.Malformed, fmt.Sprintf("revision %q: want a whole number", r.PathValue("revision")))
	}
	return revision, nil
}
