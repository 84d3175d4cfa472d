package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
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
	w.Header().Set("ETag", api.ETag(view.Revision))
	w.Header().Set(api.HeaderNode, view.Node)
	if view.Stale {
		age := "never"
		if view.Age >= 0 {
			age = strconv.FormatFloat(view.Age.Seconds(), 'f', 3, 64)
		}
		w.Header().Set(api.HeaderAge, age)
	}
	checks := view.Table.Checks()
	withhold(w, r, view.Table, &checks)
	return writeLarge(w, r, func() any {
		doc := view.Table.Document()
		doc.Checks = checks
		return doc
	})
}

// getService returns one service, so that a client can edit it without reading the whole table.
func (rs *resources) getService(w http.ResponseWriter, r *http.Request) error {
	key, err := ipvs.ParseServiceKey(r.URL.Query().Get("key"))
	if err != nil {
		return api.NewProblem(api.Malformed, "key: "+err.Error())
	}
	view, err := rs.agent.Table(r.Context(), false)
	if err != nil {
		return err
	}
	service := view.Table.Service(key)
	if service == nil {
		return api.NewProblem(api.NotFound, typed.NoService(view.Table, key))
	}
	w.Header().Set("ETag", api.ETag(view.Revision))
	return writeJSON(w, service)
}

// maxPartConfirm is how long a change may await confirmation if its author may change only some services.
const maxPartConfirm ipvs.Seconds = 600

const putTable = "PUT /v1/table"

// putTable replaces the whole table. The Idempotency-Key header holds the id of the write, and If-Match the
// revision that the table must have.
func (rs *resources) putTable(w http.ResponseWriter, r *http.Request) error {
	write := api.Write{By: r.Header.Get("From"), Replace: &ipvs.Document{}}
	if err := rs.readTable(r, write.Replace); err != nil {
		return err
	}
	return rs.write(w, r, write)
}

// readTable decodes the document in a request. It reads only a few large documents at a time.
func (rs *resources) readTable(r *http.Request, doc any) error {
	if r.ContentLength < 0 || r.ContentLength > api.MaxRequest {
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
	var write api.Write
	if err := readJSON(r, &write); err != nil {
		return err
	}
	switch {
	case write.Replace != nil:
		return api.NewProblem(api.Malformed, "replace: use PUT /v1/table")
	case len(write.Changes) == 0:
		return api.NewProblem(api.Malformed, "changes is empty: send at least one change")
	}
	return rs.write(w, r, write)
}

// readConditions reads the id and the revision from the headers. They must not contradict the body.
func readConditions(w *api.Write, r *http.Request) error {
	if id := r.Header.Get(api.HeaderID); id != "" {
		if w.ID != "" && w.ID != id {
			return api.NewProblem(api.Malformed, fmt.Sprintf("the id is %q in the body and %q in %s", w.ID, id, api.HeaderID))
		}
		w.ID = id
	}
	if match := r.Header.Get("If-Match"); match != "" {
		revision, err := api.ParseETag(match)
		if err != nil {
			return api.NewProblem(api.Malformed, "If-Match: "+err.Error())
		}
		if w.IfRevision != nil && *w.IfRevision != revision {
			return api.NewProblem(api.Malformed, fmt.Sprintf("the revision is %d in the body and %d in If-Match", *w.IfRevision, revision))
		}
		w.IfRevision = &revision
	}
	if w.ID == "" {
		w.ID = api.NewID()
	}
	return nil
}

func (rs *resources) write(w http.ResponseWriter, r *http.Request, write api.Write) error {
	if err := rs.admitMarks(r, write.Replace, write.Changes); err != nil {
		return err
	}
	write.Granted = callerOf(r).Grant().Only
	return commit(w, r, write, rs.agent.Write)
}

// commit completes write from the headers and parameters of r, and answers with the result of do.
func commit(w http.ResponseWriter, r *http.Request, write api.Write, do func(context.Context, api.Write) (api.WriteResult, error)) error {
	if err := readConditions(&write, r); err != nil {
		return err
	}
	write.By = author(r, write.By)
	query := r.URL.Query()
	if text := query.Get("confirm"); text != "" {
		var err error
		if write.Confirm, err = ipvs.ParseSeconds(text); err != nil {
			return api.NewProblem(api.Malformed, "confirm: "+err.Error())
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
	if write.Cut, err = readCut(r); err != nil {
		return err
	}
	if text := query.Get(api.QueryAllowDeletes); text != "" {
		n, err := strconv.ParseUint(text, 10, 31)
		if err != nil {
			return api.NewProblem(api.Malformed, fmt.Sprintf("%s %q: want a number of services, 0 or more", api.QueryAllowDeletes, text))
		}
		allowed := int(n)
		write.AllowDeletes = &allowed
	}
	write.Message, write.Wait = query.Get("message"), api.Wait(query.Get("wait"))
	switch write.Wait {
	case "":
		write.Wait = api.WaitAll
	case api.WaitAll, api.WaitLeader, api.WaitNone:
	default:
		return api.NewProblem(api.Malformed, fmt.Sprintf("wait %q: want all, leader or none", write.Wait))
	}
	result, err := do(r.Context(), write)
	switch {
	case err != nil && api.KindOf(err) == api.Internal && r.Context().Err() != nil:
		return api.NewProblem(api.Unknown, err.Error())
	case api.KindOf(err) == api.Forbidden:
		return refusal(r, write.Only, err)
	case err != nil:
		return err
	}
	result.Pending = orEmpty(result.Pending)
	w.Header().Set("ETag", api.ETag(result.Revision))
	return writeJSON(w, result)
}
