package api

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	input "github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// Kind is the machine-readable kind of a Problem.
type Kind string

// The kinds, with their HTTP status.
const (
	Malformed       Kind = "malformed"       // 400: the request cannot be parsed
	Unauthenticated Kind = "unauthenticated" // 401: the token is missing or not valid
	Forbidden       Kind = "forbidden"       // 403: the caller may not do this
	NotFound        Kind = "not-found"       // 404
	Exists          Kind = "exists"          // 409
	IDReused        Kind = "id-reused"       // 409: the write id belongs to another write
	Conflict        Kind = "conflict"        // 412: the table is not at the revision that the request requires
	TooLarge        Kind = "too-large"       // 413
	Invalid         Kind = "invalid"         // 422: the request breaks a rule
	Refused         Kind = "refused"         // 422: the cluster cannot do this in its current state
	Internal        Kind = "internal"        // 500
	NoLeader        Kind = "no-leader"       // 503: nothing has changed
	Unknown         Kind = "unknown-outcome" // 504: the change may be committed, now or later
	Timeout         Kind = "timeout"         // 504: nothing has changed
)

var httpStatus = map[Kind]int{
	Malformed:       http.StatusBadRequest,
	Unauthenticated: http.StatusUnauthorized,
	Forbidden:       http.StatusForbidden,
	NotFound:        http.StatusNotFound,
	Exists:          http.StatusConflict,
	IDReused:        http.StatusConflict,
	Conflict:        http.StatusPreconditionFailed,
	TooLarge:        http.StatusRequestEntityTooLarge,
	Invalid:         http.StatusUnprocessableEntity,
	Refused:         http.StatusUnprocessableEntity,
	Internal:        http.StatusInternalServerError,
	NoLeader:        http.StatusServiceUnavailable,
	Unknown:         http.StatusGatewayTimeout,
	Timeout:         http.StatusGatewayTimeout,
}

// Kinds returns all kinds, sorted.
func Kinds() []Kind { return slices.Sorted(maps.Keys(httpStatus)) }

// Problem is an API error (RFC 9457). The client returns the Problem that the server sent.
type Problem struct {
	Kind   Kind         `json:"type"` // a relative URI reference
	Title  string       `json:"title"`
	Status int          `json:"status"`
	Detail string       `json:"detail"`
	Errors []FieldError `json:"errors,omitempty"` // one for each broken rule
}

// maxDetail is the most bytes of a Detail that are sent.
const maxDetail = 64 << 10

// MarshalJSON shortens texts that quote too much of a request.
func (p *Problem) MarshalJSON() ([]byte, error) {
	type plain Problem
	short := plain(*p)
	short.Detail, short.Errors = shorten.Middle(p.Detail, maxDetail), nil
	for _, e := range p.Errors {
		short.Errors = append(short.Errors, FieldError{shorten.Middle(e.Field, input.MaxPath), shorten.Middle(e.Reason, input.MaxReason)})
	}
	return json.Marshal(short)
}

// FieldError names a field of the request and the rule that it breaks.
type FieldError struct {
	Field  string `json:"field"`
	Reason string `json:"reason"`
}

// NewProblem returns a Problem. detail is human-readable.
func NewProblem(kind Kind, detail string) *Problem {
	status := httpStatus[kind]
	return &Problem{Kind: kind, Title: http.StatusText(status), Status: status, Detail: detail}
}

// Error returns the detail, which includes the broken rules.
func (p *Problem) Error() string { return p.Detail }

// KindOf returns the kind of the Problem that err wraps, and Internal when there is none.
func KindOf(err error) Kind {
	var p *Problem
	if errors.As(err, &p) {
		return p.Kind
	}
	return Internal
}
