package apiclient

import (
	"context"
	"net/http"
	"net/url"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Plan returns what a change would do to traffic, and changes nothing.
func (c *Client) Plan(ctx context.Context, p api.Proposal) (plan api.Plan, err error) {
	path := "/v1/plan"
	if len(p.Only) > 0 {
		path += "?" + url.Values{api.QueryOnly: {p.Only.String()}}.Encode()
	}
	_, err = c.do(ctx, http.MethodPost, path, nil, p, &plan)
	if api.KindOf(err) == api.Unknown { // a plan has no outcome
		err = api.NewProblem(api.Timeout, err.Error())
	}
	return plan, err
}
