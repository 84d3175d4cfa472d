package apiclient

import (
	"context"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Plan returns what a change would do to traffic, and changes nothing.
func (c *Client) Plan(ctx context.Context, p api.Proposal) (plan api.Plan, err error) {
	path := "/v1/plan"
	if query := writeQuery(api.Write{Only: p.Only, Cut: p.Cut}); len(query) > 0 {
		path += "?" + query.Encode()
	}
	_, err = c.do(ctx, http.MethodPost, path, nil, p, &plan)
	if api.KindOf(err) == api.Unknown { // a plan has no outcome
		err = api.NewProblem(api.Timeout, err.Error())
	}
	return plan, err
}
