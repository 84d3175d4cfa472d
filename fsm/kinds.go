package fsm

import (
	"encoding/json"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/strictjson"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Request is the task of a command: an Edit, a Replace, a Rollback, a Confirm, a Configure, a
// DrainServers, a ChangeTokens, a Report, a Placed, an Expire or a Raise. Each kind of request has a file of its own and
// a row in kinds.
type Request interface {
	// check returns an error if c is invalid in every state. c.Request is the receiver.
	check(c Command) error
	// level returns the lowest level whose releases understand the request.
	level() int
	// apply returns the state after c, which is the log entry at s.index. The returned state
	// replaces s even if there is an error. The error is the reason for a rejection; rejectFor
	// finds the code of an error that is not a *Rejection.
	apply(s State, c Command, result *Result) (State, error)
}

// kinds lists the kinds of requests. All replicas must interpret an entry in the same way, so
// a new kind, or a new field of a kind, needs a new level; see MaxLevel.
var kinds = []kind{
	row[Edit](kind{name: "the changes", field: func(e *envelope) *json.RawMessage { return &e.Changes }, digest: 0, remembered: true, limited: true, edits: true}),
	row[Replace](kind{name: "the new table", field: func(e *envelope) *json.RawMessage { return &e.Replace }, digest: 1, remembered: true, limited: true, edits: true, replaces: true}),
	row[Configure](kind{name: "the settings of directors", field: func(e *envelope) *json.RawMessage { return &e.Directors }, digest: 2, remembered: true}),
	row[part](kind{name: "a part of the new table", field: func(e *envelope) *json.RawMessage { return &e.Part }, staged: true}),
	row[commit](kind{name: "the commit", field: func(e *envelope) *json.RawMessage { return &e.Commit }, digest: 3, remembered: true, limited: true, edits: true, replaces: true, staged: true}),
	row[DrainServers](kind{name: "the drained servers", field: func(e *envelope) *json.RawMessage { return &e.Drains }, digest: 4, remembered: true}),
	row[Rollback](kind{name: "the rollback", field: func(e *envelope) *json.RawMessage { return &e.Rollback }, digest: 5, remembered: true, limited: true}),
	row[Confirm](kind{name: "the confirmation", field: func(e *envelope) *json.RawMessage { return &e.Confirmed }, digest: 6, remembered: true}),
	row[ChangeTokens](kind{name: "the tokens", field: func(e *envelope) *json.RawMessage { return &e.Tokens }, digest: 7, remembered: true}),
	row[restore](kind{name: "the restore", field: func(e *envelope) *json.RawMessage { return &e.Restore }, digest: 8, remembered: true, replaces: true, staged: true}),
	row[Report](kind{name: "the verdicts", field: func(e *envelope) *json.RawMessage { return &e.Report }}),
	row[Placed](kind{name: "the end of a wait", field: func(e *envelope) *json.RawMessage { return &e.Placed }}),
	row[Expire](kind{name: "the ended deadlines", field: func(e *envelope) *json.RawMessage { return &e.Expire }}),
	row[Raise](kind{name: "the level", field: func(e *envelope) *json.RawMessage { return &e.Level }}),
}

// sections lists what a snapshot holds after the table and the answers, in this order.
var sections = []section{levelSection, listsSection, directorsSection, stagesSection, deletedSection, verdictsSection, drainsSection, historySection, tokensSection, slotsSection, namesSection}

// kind describes one kind of request.
type kind struct {
	name  string                           // in error messages
	field func(*envelope) *json.RawMessage // the request in a log entry

	// remembered means that the state keeps the id and the answer of the command, which lets a
	// client repeat the command safely. The state keeps only maxAnswers. A kind that programs
	// write all the time must not be remembered: it would push out the answers to operators.
	remembered bool
	digest     byte // tells the remembered kinds apart in a digest; must never change
	edits      bool // an operator's change to the table, which is refused while another one is awaiting confirmation
	replaces   bool // the request replaces the whole table, so Command.Limit is allowed
	limited    bool // Command.Only is allowed
	staged     bool // the request belongs to a table in several entries; apply itself checks Command.IfRevision

	is     func(Request) bool
	decode func([]byte) (Request, error)
}

// row completes k, whose requests have the type R.
func row[R Request](k kind) kind {
	k.is = func(r Request) bool { _, ok := r.(R); return ok }
	k.decode = func(data []byte) (Request, error) {
		var r R
		err := strictjson.Decode(data, &r)
		return r, err
	}
	return k
}

// kindOf returns the kind of r, or nil if r is nil.
func kindOf(r Request) *kind {
	for i := range kinds {
		if kinds[i].is(r) {
			return &kinds[i]
		}
	}
	return nil
}

// envelope is the encoded form of a Command. Exactly one of the fields in kinds is set.
// The request stays in its encoded form at first: its digest is computed over these bytes.
type envelope struct {
	V          int             `json:"v"`
	ID         string          `json:"id"`
	By         string          `json:"by,omitempty"`
	IfRevision *uint64         `json:"if_revision,omitempty"`
	Changes    json.RawMessage `json:"changes,omitempty"`
	Replace    json.RawMessage `json:"replace,omitempty"`
	Limit      *LossLimit      `json:"limit,omitempty"`
	Directors  json.RawMessage `json:"directors,omitempty"`
	Part       json.RawMessage `json:"part,omitempty"`
	Commit     json.RawMessage `json:"commit,omitempty"`
	Drains     json.RawMessage `json:"drains,omitempty"`
	Report     json.RawMessage `json:"report,omitempty"`
	Level      json.RawMessage `json:"level,omitempty"`
	Rollback   json.RawMessage `json:"rollback,omitempty"`
	Confirmed  json.RawMessage `json:"confirmed,omitempty"` // a Confirm
	Tokens     json.RawMessage `json:"tokens,omitempty"`
	Restore    json.RawMessage `json:"restore,omitempty"`
	Placed     json.RawMessage `json:"placed,omitempty"`
	Expire     json.RawMessage `json:"expire,omitempty"`

	Time    time.Time    `json:"time,omitzero"`
	Node    string       `json:"node,omitempty"`
	Message string       `json:"message,omitempty"`
	Confirm ipvs.Seconds `json:"confirm,omitempty"`
	Only    ipvs.Scope   `json:"only,omitempty"`
	Team    ipvs.Scope   `json:"team,omitempty"`
	Spared  ipvs.Spared  `json:"spared,omitempty"`
}
