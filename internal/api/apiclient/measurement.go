package apiclient

import (
	"context"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Forget makes the directors forget the clients of a port.
func Forget(ctx context.Context, c *Client, q api.ForgetRequest) (result api.Forgotten, err error) {
	_, err = c.do(ctx, http.MethodPost, "/v1/forget", nil, q, &result)
	return result, err
}
