package apiclient

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/model/origin"
)

// originQuery returns the query parameters, each after "&", for the origin in ctx. A write has its own message.
func originQuery(ctx context.Context, method, path string) (query string) {
	if method == http.MethodGet {
		return ""
	}
	o := origin.Of(ctx)
	if o.By != "" {
		query += "&by=" + url.QueryEscape(o.By)
	}
	if o.Reason != "" && !strings.Contains(path, "message=") {
		query += "&message=" + url.QueryEscape(o.Reason)
	}
	return query
}
