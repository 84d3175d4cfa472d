package api

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Request and response headers. ETag and If-Match hold a revision in quotes.
const (
	headerNode = "Ipvs-Ha-Node" // the node that answered
	headerAge  = "Ipvs-Ha-Age"  // of a stale table: seconds since the node heard from a leader, or "never"
	headerID   = "Idempotency-Key"
)

func (rs *resources) getTable(w http.ResponseWriter, r *http.Request) error {
	stale, err := boolQuery(r, "stale")
	if err != nil {
		return err
	}
	view, err := rs.agent.Table(r.Context(), stale)
	if err != nil {
		return err
	}
	w.Header().Set("ETag", etag(view.Revision))
	w.Header().Set(headerNode, view.Node)
	if view.Stale {
		age := "never"
		if view.Age >= 0 {
			age = strconv.FormatFloat(view.Age.Seconds(), 'f', 3, 64)
		}
		w.Header().Set(headerAge, age)
	}
	checks := view.Table.Checks()
	withhold(w, r, &checks)
	return writeLarge(w, r, func() any {
		doc := view.Table.Document()
		doc.Checks = checks
		return doc
	})
}

// Table returns the table. If stale is set, the agent returns its own copy at once. A user without rights gets
// "(withheld)" in place of the values of health checks, and Write refuses such a table.
func (c *Client) Table(ctx context.Context, stale bool) (TableView, error) {
	path := "/v1/table"
	if stale {
		path += "?stale=true"
	}
	view := TableView{Stale: stale}
	header, err := c.do(ctx, http.MethodGet, path, nil, nil, &view.Table)
	if err != nil {
		return TableView{}, err
	}
	view.Node, view.Alone = header.Get(headerNode), header.Get(headerAlone)
	if view.Revision, err = parseETag(header.Get("ETag")); err != nil {
		return TableView{}, err
	}
	if stale {
		view.Age = -1
		if seconds, err := strconv.ParseFloat(header.Get(headerAge), 64); err == nil {
			view.Age = time.Duration(seconds * float64(time.Second))
		}
	}
	return view, nil
}

// getService returns one service, so that a client can edit it without reading the whole table.
func (rs *resources) getService(w http.ResponseWriter, r *http.Request) error {
	key, err := ipvs.ParseServiceKey(r.URL.Query().Get("key"))
	if err != nil {
		return NewProblem(Malformed, "key: "+err.Error())
	}
	view, err := rs.agent.Table(r.Context(), false)
	if err != nil {
		return err
	}
	service := view.Table.Service(key)
	if service == nil {
		return NewProblem(NotFound, typed.NoService(view.Table, key))
	}
	w.Header().Set("ETag", etag(view.Revision))
	return writeJSON(w, service)
}

// Service returns one service, and the revision of the table. The error is a Problem of kind
// NotFound when the table has no service with that key.
func (c *Client) Service(ctx context.Context, key ipvs.ServiceKey) (service ipvs.Service, revision uint64, err error) {
	header, err := c.do(ctx, http.MethodGet, "/v1/service?key="+url.QueryEscape(key.String()), nil, nil, &service)
	if err != nil {
		return ipvs.Service{}, 0, err
	}
	revision, err = parseETag(header.Get("ETag"))
	return service, revision, err
}

// maxPartConfirm is how long a change may await confirmation if its author may change only some services.
const maxPartConfirm ipvs.Seconds = 600

const (
	putTable     = "PUT /v1/table"
	allowDeletes = "allow_deletes" // its query parameter
)

// putTable replaces the whole table. The Idempotency-Key header holds the id of the write, and If-Match the
// revision that the table must have.
func (rs *resources) putTable(w http.ResponseWriter, r *http.Request) error {
	write := Write{By: r.Header.Get("From"), Replace: &ipvs.Document{}}
	if err := rs.readTable(r, write.Replace); err != nil {
		return err
	}
	if write.Replace.Services == nil { // a mistake must not delete all services
		return NewProblem(Malformed, "services is missing; [] means none")
	}
	return rs.write(w, r, write)
}

// readTable decodes the document in a request. It reads only a few large documents at a time.
func (rs *resources) readTable(r *http.Request, doc any) error {
	if r.ContentLength < 0 || r.ContentLength > MaxRequest {
		select {
		case rs.large <- struct{}{}:
			defer func() { <-rs.large }()
		case <-r.Context().Done():
			return r.Context().Err()
		}
	}
	return readJSON(r, doc)
}

func (rs *resources) postChanges(w http.ResponseWriter, r *http.Request) error {
	var write Write
	if err := readJSON(r, &write); err != nil {
		return err
	}
	switch {
	case write.Replace != nil:
		return NewProblem(Malformed, "replace: use PUT /v1/table")
	case len(write.Changes) == 0:
		return NewProblem(Malformed, "changes is missing or empty")
	}
	return rs.write(w, r, write)
}

// conditions reads the id and the revision from the headers. They must not contradict the body.
func (w *Write) conditions(r *http.Request) error {
	if id := r.Header.Get(headerID); id != "" {
		if w.ID != "" && w.ID != id {
			return NewProblem(Malformed, fmt.Sprintf("the id is %q in the body and %q in %s", w.ID, id, headerID))
		}
		w.ID = id
	}
	if match := r.Header.Get("If-Match"); match != "" {
		revision, err := parseETag(match)
		if err != nil {
			return NewProblem(Malformed, "If-Match: "+err.Error())
		}
		if w.IfRevision != nil && *w.IfRevision != revision {
			return NewProblem(Malformed, fmt.Sprintf("the revision is %d in the body and %d in If-Match", *w.IfRevision, revision))
		}
		w.IfRevision = &revision
	}
	if w.ID == "" {
		w.ID = NewID()
	}
	return nil
}

func (rs *resources) write(w http.ResponseWriter, r *http.Request, write Write) error {
	if err := refuseWithheld(write.Replace, write.Changes); err != nil {
		return err
	}
	write.Granted = callerOf(r).Grant().Only
	return commit(w, r, write, rs.agent.Write)
}

// commit completes write from the headers and parameters of r, and answers with the result of do.
func commit(w http.ResponseWriter, r *http.Request, write Write, do func(context.Context, Write) (WriteResult, error)) error {
	if err := write.conditions(r); err != nil {
		return err
	}
	write.By = author(r, write.By)
	query := r.URL.Query()
	if text := query.Get("confirm"); text != "" {
		var err error
		if write.Confirm, err = ipvs.ParseSeconds(text); err != nil {
			return NewProblem(Malformed, "confirm: "+err.Error())
		}
	}
	var err error
	if write.Only, err = readScope(r); err != nil {
		return err
	}
	if len(callerOf(r).Grant().Only) > 0 && write.Confirm > maxPartConfirm { // until then, nobody else can change the table
		return forbidden(r, fmt.Sprintf("may let a change wait for its confirmation for at most %s", maxPartConfirm))
	}
	if write.Force, err = boolQuery(r, "force"); err != nil {
		return err
	}
	if text := query.Get(allowDeletes); text != "" {
		n, err := strconv.ParseUint(text, 10, 31)
		if err != nil {
			return NewProblem(Malformed, fmt.Sprintf("%s %q: want a number of services, 0 or more", allowDeletes, text))
		}
		allowed := int(n)
		write.AllowDeletes = &allowed
	}
	write.Message, write.Wait = query.Get("message"), Wait(query.Get("wait"))
	switch write.Wait {
	case "":
		write.Wait = WaitAll
	case WaitAll, WaitLeader, WaitNone:
	default:
		return NewProblem(Malformed, fmt.Sprintf("wait %q: want all, leader or none", write.Wait))
	}
	result, err := do(r.Context(), write)
	switch {
	case err != nil && KindOf(err) == Internal && r.Context().Err() != nil:
		return NewProblem(Unknown, err.Error())
	case KindOf(err) == Forbidden:
		return refusal(r, write.Only, err)
	case err != nil:
		return err
	}
	result.Pending = orEmpty(result.Pending)
	w.Header().Set("ETag", etag(result.Revision))
	return writeJSON(w, result)
}

// Write commits w, and gives it an id when it has none. If the connection breaks, it retries the request with the
// same id. The error is a Problem of kind Unknown when the write may have been committed.
func (c *Client) Write(ctx context.Context, w Write) (WriteResult, error) {
	if w.ID == "" {
		w.ID = NewID()
	}
	query := w.query()
	var result WriteResult
	var err error
	switch {
	case w.Rollback != nil:
		_, err = c.do(ctx, http.MethodPost, revisionPath(*w.Rollback)+"/rollback?"+query.Encode(), nil, w, &result)
	case w.Replace != nil:
		doc := *w.Replace
		doc.Services = orEmpty(doc.Services)
		_, err = c.do(ctx, http.MethodPut, "/v1/table?"+query.Encode(), w.header(), doc, &result)
	default:
		_, err = c.do(ctx, http.MethodPost, "/v1/changes?"+query.Encode(), nil, w, &result)
	}
	if err != nil {
		return WriteResult{}, err
	}
	return result, nil
}

func (w Write) query() url.Values {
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
		query.Set(only, w.Only.String())
	}
	if w.AllowDeletes != nil {
		query.Set(allowDeletes, strconv.Itoa(*w.AllowDeletes))
	}
	if w.Force {
		query.Set("force", "true")
	}
	return query
}

// header is for a request whose body is not w.
func (w Write) header() http.Header {
	header := http.Header{headerID: {w.ID}}
	if w.By != "" {
		header.Set("From", w.By)
	}
	if w.IfRevision != nil {
		header.Set("If-Match", etag(*w.IfRevision))
	}
	return header
}

func etag(revision uint64) string { return fmt.Sprintf("%q", strconv.FormatUint(revision, 10)) }

func parseETag(text string) (uint64, error) {
	revision, err := strconv.ParseUint(strings.Trim(text, `"`), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not a revision in quotes", text)
	}
	return revision, nil
}
