package apiserver

import (
	"context"
	"net/http"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/origin"
	text "github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An operation is a request that leaves an event.
type operation struct {
	kind, did  string   // did follows the caller's name: "drained d1"
	by, reason string   // from the body of the request; empty: from its query
	groups     []string // with one owner
}

// maxClaim is the length in bytes of the longest name that a caller may claim.
const maxClaim = 128

// perform calls do with the origin of r in its context. It records op if do has changed something, or may have.
func perform(agent api.Agent, r *http.Request, op operation, do func(context.Context) (changed bool, err error)) error {
	if op.by == "" {
		op.by = r.URL.Query().Get("by")
	}
	if op.reason == "" {
		op.reason = r.URL.Query().Get("message")
	}
	if err := ipvs.CheckText(op.by, maxClaim); err != nil {
		return api.NewProblem(api.Malformed, "by "+err.Error())
	}
	if err := ipvs.CheckText(op.reason, ipvs.MaxComment); err != nil {
		return api.NewProblem(api.Malformed, "the reason "+err.Error())
	}
	o := origin.Origin{By: text.Escape(author(r, op.by)), Reason: text.Escape(op.reason)}
	began := time.Now() // so that the event precedes those of its effects
	changed, err := do(origin.With(r.Context(), o))
	if err != nil && api.KindOf(err) == api.Unknown {
		op.did += " (the outcome is unknown)"
	} else if err != nil || !changed {
		return err
	}
	agent.Record(api.Event{Time: began, Kind: op.kind, Groups: op.groups, OneOwner: op.groups != nil, By: o.By, Reason: o.Reason, Cause: o.Did(text.Escape(op.did))})
	return err
}

// act is perform for a request whose response has no body.
func act(agent api.Agent, w http.ResponseWriter, r *http.Request, kind, did string, do func(context.Context) error) error {
	return done(w, perform(agent, r, operation{kind: kind, did: did}, func(ctx context.Context) (bool, error) { return true, do(ctx) }))
}
