package fsm

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Result is the answer to a Command. All replicas return the same Result.
type Result struct {
	Revision uint64     `json:"revision"`           // of the table after the command
	Index    uint64     `json:"index"`              // log index of the command, or of its first occurrence if it was repeated
	Repeated bool       `json:"repeated,omitempty"` // a command with this id was applied before, and this is its result
	Staged   int        `json:"staged,omitempty"`   // for a part, and with NotStaged: the next entry of Entries to propose
	Rejected *Rejection `json:"rejected,omitempty"` // nil: the command was applied
	// Difference counts the changes to the table. It is nil if the command did not change the
	// table, or was repeated.
	Difference *ipvs.Difference `json:"difference,omitempty"`
	Ahead      uint64           `json:"ahead,omitempty"` // how far revisions are ahead of indexes; see State.Revision
}

// Changed reports whether the command changed the table. For a repeated command it reports
// whether the first occurrence did.
func (r Result) Changed() bool { return r.Rejected == nil && r.Revision == r.Index+r.Ahead }

// Encode returns r in the form that DecodeResult reads.
func (r Result) Encode() []byte {
	b, err := json.Marshal(r)
	if err != nil {
		panic(fmt.Sprintf("fsm: encode a result: %v", err)) // it has only strings and numbers
	}
	return b
}

// DecodeResult reads a result that Encode returned. It ignores unknown fields, which a newer
// node may send.
func DecodeResult(b []byte) (Result, error) {
	var r Result
	if err := json.Unmarshal(b, &r); err != nil {
		return Result{}, fmt.Errorf("decode the result of a command: %w", err)
	}
	return r, nil
}

// Code is the reason for a Rejection, for programs.
type Code string

// The codes. Each comment ends with the error that a Rejection with this code matches.
const (
	Invalid     Code = "invalid"       // the command is malformed or breaks a rule: ipvs.ErrInvalid
	Exists      Code = "exists"        // the object to add exists: os.ErrExist
	NotFound    Code = "not-found"     // the object to set or delete does not exist: os.ErrNotExist
	Conflict    Code = "conflict"      // IfRevision is not the table's revision: ErrConflict
	TooManyLost Code = "too-many-lost" // a new table would lose more services than Limit: ErrTooManyLost
	Unsupported Code = "unsupported"   // this node does not know the format version: errors.ErrUnsupported
	IDReused    Code = "id-reused"     // a different command had this id: ErrIDReused
	NotStaged   Code = "not-staged"    // earlier parts are missing, and nothing was changed: ErrNotStaged
	Unconfirmed Code = "unconfirmed"   // an earlier change is awaiting confirmation: ErrUnconfirmed
	Outside     Code = "outside"       // the command would change something outside of Only: ErrOutside
	NeedsLevel  Code = "needs-level"   // State.Level is below Command.Level: ErrLevel
)

// Errors that a Rejection matches.
var (
	ErrConflict = errors.New("the table has changed")
	// ErrTooManyLost means that a new table would take away more services than the command
	// allows.
	ErrTooManyLost = errors.New("too many services would be lost")
	ErrIDReused    = errors.New("the write id was used before")
	// ErrNotStaged means that parts of a large write were dropped to make room for other large
	// writes. The write can be retried.
	ErrNotStaged = errors.New("parts of the new table are missing")
	// ErrUnconfirmed means that an earlier change must be confirmed or undone first.
	ErrUnconfirmed = errors.New("a change waits for its confirmation")
	// ErrOutside means that the command would change something outside its scope.
	ErrOutside = errors.New("outside of the part that may change")
	// ErrLevel means that the cluster has not yet agreed that all members understand the command;
	// see Raise.
	ErrLevel = errors.New("a member may not understand the command")
	// ErrTooLarge means that a command exceeds a size limit. The error also matches
	// ipvs.ErrInvalid.
	ErrTooLarge = errors.New("too large")
)

var codeErrors = map[Code]error{
	Invalid:     ipvs.ErrInvalid,
	Exists:      os.ErrExist,
	NotFound:    os.ErrNotExist,
	Conflict:    ErrConflict,
	TooManyLost: ErrTooManyLost,
	Unsupported: errors.ErrUnsupported,
	Outside:     ErrOutside,
	IDReused:    ErrIDReused,
	NotStaged:   ErrNotStaged,
	Unconfirmed: ErrUnconfirmed,
	NeedsLevel:  ErrLevel,
}

// maxMessage bounds Rejection.Message in bytes, because maxAnswers results are remembered.
const maxMessage = 1024

// Rejection is the reason why a command changed nothing. As an error it matches the error
// listed with its code. A Rejection from State.Check also unwraps to the full cause.
type Rejection struct {
	Code    Code   `json:"code"`
	Message string `json:"message"` // for people to read; at most 1024 bytes
	cause   error  // nil after decoding
}

// Error returns the full cause if it is known, and Message otherwise.
func (r *Rejection) Error() string {
	if r.cause != nil {
		return r.cause.Error()
	}
	return r.Message
}

// Is reports whether target is the error listed with the code.
func (r *Rejection) Is(target error) bool { return target == codeErrors[r.Code] }

// Unwrap returns the cause, or nil if r was decoded.
func (r *Rejection) Unwrap() error { return r.cause }

func reject(code Code, cause error) *Rejection {
	message := cause.Error()
	if len(message) > maxMessage {
		message = strings.ToValidUTF8(message[:maxMessage-4], "") + " ..."
	}
	return &Rejection{Code: code, Message: message, cause: cause}
}

// rejectFor returns err if it is a Rejection. Otherwise it finds the code for err, usually an
// error from package ipvs.
func rejectFor(err error) *Rejection {
	var rejection *Rejection
	if errors.As(err, &rejection) {
		return rejection
	}
	var outside *ipvs.OutsideError
	if errors.As(err, &outside) {
		return reject(Outside, err)
	}
	for _, code := range []Code{Exists, NotFound} {
		if errors.Is(err, codeErrors[code]) {
			return reject(code, err)
		}
	}
	return reject(Invalid, err)
}

func unsupported(version int) *Rejection {
	return reject(Unsupported, fmt.Errorf("the command has format version %d, this node supports version %d: upgrade this node", version, Version))
}
