package apiclient

import (
	"context"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// RunHooks makes the directors run the hooks of their present roles. A failed hook is in the result, and is no error.
func RunHooks(ctx context.Context, c *Client, q api.HookRequest) (runs []api.HookRun, err error) {
	_, err = c.do(ctx, http.MethodPost, "/v1/hooks/run", nil, q, &runs)
	return runs, err
}
