package apiclient

import (
	"context"
	"fmt"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// History returns the newest 100 revisions of the table, oldest first.
func (c *Client) History(ctx context.Context) (revisions []api.Revision, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/history", nil, nil, &revisions)
	return revisions, err
}

// RevisionChange returns the change that produced a revision.
func (c *Client) RevisionChange(ctx context.Context, revision uint64) (change api.TableChange, err error) {
	_, err = c.do(ctx, http.MethodGet, revisionPath(revision), nil, nil, &change)
	return change, err
}

// Confirm keeps the change with that revision, which is awaiting confirmation. It is safe to call again.
func (c *Client) Confirm(ctx context.Context, revision uint64) error {
	_, err := c.do(ctx, http.MethodPost, revisionPath(revision)+"/confirm", nil, struct{}{}, nil)
	return err
}

func revisionPath(revision uint64) string { return fmt.Sprintf("/v1/history/%d", revision) }
