package api

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/origin"
	text "github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The kinds of the events that record an operation. Changes to the table are in the history instead.
const (
	EventDrained         = "drained"
	EventUndrained       = "undrained"
	EventPreferred       = "preferred"
	EventTransferred     = "transferred"
	EventMemberRemoved   = "member-removed"
	EventMemberReplaced  = "member-replaced"
	EventMemberRepaired  = "member-repaired"
	EventDeclaredDead    = "declared-dead"
	EventTokenCreated    = "token-created"
	EventTokenRevoked    = "token-revoked"
	EventServerDrained   = "server-drained"
	EventServerUndrained = "server-undrained"
	EventConfirmed       = "confirmed"
	EventReconciled      = "reconciled"
)

// Recorder is an Agent that keeps an event for each operation.
type Recorder interface {
	// Record adds an event to those of this node. It does not block.
	Record(e Event)
}

// WithReason returns a context with which a Client tells the agent who asks for an operation, and why. Both appear in
// the operation's event, and may be empty. The agent accepts by only from root, and otherwise names the caller itself.
// reason has at most 256 bytes.
func WithReason(ctx context.Context, by, reason string) context.Context {
	return origin.With(ctx, origin.Origin{By: by, Reason: reason})
}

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

// An operation is a request that leaves an event.
type operation struct {
	kind, did  string   // did follows the caller's name: "drained d1"
	by, reason string   // from the body of the request; empty: from its query
	groups     []string // with one owner
}

// maxClaim is the length in bytes of the longest name that a caller may claim.
const maxClaim = 128

// perform calls do with the origin of r in its context. It records op if do has changed something, or may have.
func perform(agent Agent, r *http.Request, op operation, do func(context.Context) (changed bool, err error)) error {
	if op.by == "" {
		op.by = r.URL.Query().Get("by")
	}
	if op.reason == "" {
		op.reason = r.URL.Query().Get("message")
	}
	if err := ipvs.CheckText(op.by, maxClaim); err != nil {
		return NewProblem(Malformed, "by "+err.Error())
	}
	if err := ipvs.CheckText(op.reason, ipvs.MaxComment); err != nil {
		return NewProblem(Malformed, "the reason "+err.Error())
	}
	o := origin.Origin{By: text.Escape(author(r, op.by)), Reason: text.Escape(op.reason)}
	began := time.Now() // so that the event precedes those of its effects
	changed, err := do(origin.With(r.Context(), o))
	if err != nil && KindOf(err) == Unknown {
		op.did += " (the outcome is unknown)"
	} else if err != nil || !changed {
		return err
	}
	if recorder, ok := agent.(Recorder); ok {
		recorder.Record(Event{Time: began, Kind: op.kind, Groups: op.groups, OneOwner: op.groups != nil, By: o.By, Reason: o.Reason, Cause: o.Did(text.Escape(op.did))})
	}
	return err
}

// act is perform for a request whose response has no body.
func act(agent Agent, w http.ResponseWriter, r *http.Request, kind, did string, do func(context.Context) error) error {
	return done(w, perform(agent, r, operation{kind: kind, did: did}, func(ctx context.Context) (bool, error) { return true, do(ctx) }))
}
