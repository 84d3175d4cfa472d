package apiclient

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Table returns the table. If stale is set, the agent returns its own copy at once. A user without rights gets
// "(withheld)" in place of the values of health checks, and Write refuses such a table.
func (c *Client) Table(ctx context.Context, stale bool) (api.TableView, error) {
	path := "/v1/table"
	if stale {
		path += "?stale=true"
	}
	view := api.TableView{Stale: stale}
	header, err := c.do(ctx, http.MethodGet, path, nil, nil, &view.Table)
	if err != nil {
		return api.TableView{}, err
	}
	view.Node, view.Alone = header.Get(api.HeaderNode), header.Get(api.HeaderAlone)
	if view.Revision, err = api.ParseETag(header.Get("ETag")); err != nil {
		return api.TableView{}, err
	}
	if stale {
		view.Age = -1
		if seconds, err := strconv.ParseFloat(header.Get(api.HeaderAge), 64); err == nil {
			view.Age = time.Duration(seconds * float64(time.Second))
		}
	}
	return view, nil
}

// Service returns one service, and the revision of the table. The error is a Problem of kind
// NotFound when the table has no service with that key.
func (c *Client) Service(ctx context.Context, key ipvs.ServiceKey) (service ipvs.Service, revision uint64, err error) {
	header, err := c.do(ctx, http.MethodGet, "/v1/service?key="+url.QueryEscape(key.String()), nil, nil, &service)
	if err != nil {
		return ipvs.Service{}, 0, err
	}
	revision, err = api.ParseETag(header.Get("ETag"))
	return service, revision, err
}

// Write commits w, and gives it an id when it has none. If the connection breaks, it retries the request with the
// same id. The error is a Problem of kind Unknown when the write may have been committed.
func (c *Client) Write(ctx context.Context, w api.Write) (api.WriteResult, error) {
	if w.ID == "" {
		w.ID = api.NewID()
	}
	query := writeQuery(w)
	var result api.WriteResult
	var err error
	switch {
	case w.Rollback != nil:
		_, err = c.do(ctx, http.MethodPost, revisionPath(*w.Rollback)+"/rollback?"+query.Encode(), nil, w, &result)
	case w.Replace != nil:
		doc := *w.Replace
		if doc.Services == nil { // the agent refuses null
			doc.Services = []ipvs.Service{}
		}
		_, err = c.do(ctx, http.MethodPut, "/v1/table?"+query.Encode(), writeHeader(w), doc, &result)
	default:
		_, err = c.do(ctx, http.MethodPost, "/v1/changes?"+query.Encode(), nil, w, &result)
	}
	if err != nil {
		return api.WriteResult{}, err
	}
	return result, nil
}

func writeQuery(w api.Write) url.Values {
	query := url.Values{}
	if w.Wait != "" {
		query.Set("wait", string(w.Wait))
	}
	if w.Message != "" {
		query.Set("message", w.Message)
	}
	if w.Confirm != 0 {
		query.Set("confirm", w.Confirm.String())
	}
	if len(w.Only) > 0 {
		query.Set(api.QueryOnly, w.Only.String())
	}
	if w.AllowDeletes != nil {
		query.Set(api.QueryAllowDeletes, strconv.Itoa(*w.AllowDeletes))
	}
	if w.Force {
		query.Set("force", "true")
	}
	if w.Cut != api.CutLater {
		query.Set(api.QueryNow, string(w.Cut))
	}
	return query
}

// writeHeader is for a request whose body is not w.
func writeHeader(w api.Write) http.Header {
	header := http.Header{api.HeaderID: {w.ID}}
	if w.By != "" {
		header.Set("From", w.By)
	}
	if w.IfRevision != nil {
		header.Set("If-Match", api.ETag(*w.IfRevision))
	}
	return header
}
