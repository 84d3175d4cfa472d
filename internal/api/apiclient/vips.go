package apiclient

import (
	"context"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// VIPs returns all virtual addresses of the table, sorted, and who has them.
func (c *Client) VIPs(ctx context.Context) (vips []api.VIPState, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/vips", nil, nil, &vips)
	return vips, err
}
