package apiclient

import (
	"context"
	"net/http"
	"net/url"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// binary is the body of a request or a response that is not JSON.
type binary []byte

// Backup returns a backup file, unchecked. It needs the role admin.
func (c *Client) Backup(ctx context.Context) ([]byte, error) {
	var file binary
	// Without scoped_drains, an agent of 0.8.0 splits each drain for a scope. Later ones ignore the parameter.
	_, err := c.do(ctx, http.MethodGet, "/v1/backup?scoped_drains=true", nil, nil, &file)
	return file, err
}

// PlanRestore returns what a restore would do, and changes nothing.
func (c *Client) PlanRestore(ctx context.Context, r api.Restore) (plan api.RestorePlan, err error) {
	if err = c.mayRestore(ctx); err == nil {
		err = c.planRestore(ctx, r, &plan)
	}
	return plan, err
}

func (c *Client) planRestore(ctx context.Context, r api.Restore, plan *api.RestorePlan) error {
	_, err := c.do(ctx, http.MethodPost, "/v1/restore/plan?"+restoreQuery(r, url.Values{}), nil, binary(r.File), plan)
	if api.KindOf(err) == api.Unknown { // a plan has no outcome
		return api.NewProblem(api.Timeout, err.Error())
	}
	return err
}

// mayRestore asks without a file first: an agent that refuses a large one hangs up before the client has sent it.
func (c *Client) mayRestore(ctx context.Context) error {
	if err := c.planRestore(ctx, api.Restore{}, &api.RestorePlan{}); api.KindOf(err) != api.Malformed {
		return err
	}
	return nil
}

// Restore replaces the table, the drains and the settings of directors with those of a backup, and adds
// its history. w has the id and the conditions, but no change, Only or Confirm. The errors are those of Write.
func (c *Client) Restore(ctx context.Context, w api.Write, r api.Restore) (result api.WriteResult, err error) {
	if w.Changes != nil || w.Replace != nil || w.Rollback != nil {
		return result, api.NewProblem(api.Malformed, "a restore has no changes")
	}
	if w.ID == "" {
		w.ID = api.NewID()
	}
	if err = c.mayRestore(ctx); err == nil {
		_, err = c.do(ctx, http.MethodPost, "/v1/restore?"+restoreQuery(r, writeQuery(w)), writeHeader(w), binary(r.File), &result)
	}
	return result, err
}

// restoreQuery adds the parameters of r to others.
func restoreQuery(r api.Restore, others url.Values) string {
	if r.KeepTokens {
		others.Set("keep_tokens", "true")
	}
	if r.RestoreTokens {
		others.Set("restore_tokens", "true")
	}
	if r.FromCluster != "" {
		others.Set("from_cluster", r.FromCluster)
	}
	return others.Encode()
}
