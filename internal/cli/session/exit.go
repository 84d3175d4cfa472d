package session

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
)

// Exit statuses, part of the interface that scripts rely on.
const (
	ExitOK      = 0
	ExitFailed  = 1 // refused or failed; status --check: something needs attention
	ExitUsage   = 2
	ExitUnknown = 3 // outcome unknown
	ExitPending = 4 // committed, but not yet in every kernel, or a drained director is still active, or a drained server still has connections
	ExitRemoved = 5 // agent: the node was removed, or its data directory is a copy or damaged
	ExitDisk    = 6 // agent: the disk of its data directory stalls or fails
	ExitChanges = 7 // plan --exit-code: apply would change the table; setup --exit-code: it has changed something
)

// ErrChanges is the result of plan --exit-code with changes. The plan has already been printed.
var ErrChanges = errors.New("apply would change the table")

// ErrAttention is the result of a status --check that found faults. They have already
// been printed.
var ErrAttention = errors.New("something needs attention")

// ErrorText returns the text of err for the user, with the next step where there is one.
func ErrorText(err error) string {
	var absent *apiclient.NoAgentError
	if errors.As(err, &absent) && absent.Socket == ThisHost.Socket {
		return strings.Replace(err.Error(), absent.Error(), "no agent answers at "+absent.Socket, 1) + "\n" + ThisHost.Advice()
	}

	var file *fs.PathError
	closedConfig := errors.As(err, &file) && file.Path == DefaultConfig && errors.Is(file, fs.ErrPermission)
	if closedConfig && !strings.Contains(err.Error(), "as root") {
		return err.Error() + "\nto read it, run as root or as a member of the file's group"
	}

	var p *api.Problem
	if !errors.As(err, &p) {
		return err.Error()
	}
	switch p.Kind {
	case api.Unknown:
		return "outcome unknown: " + p.Detail + "\nthe change may be committed, now or later; check with: ipvs-ha get"
	case api.NoLeader:
		return p.Detail + "\ncheck the nodes with: ipvs-ha status"
	case api.Internal, api.Timeout:
		return strings.ReplaceAll(string(p.Kind), "-", " ") + ": " + p.Detail
	}
	return p.Detail
}

// UsageError reports an invalid command line.
type UsageError struct{ Err error }

func (e *UsageError) Error() string { return e.Err.Error() }

// Usagef returns a UsageError with a formatted text.
func Usagef(format string, args ...any) error { return &UsageError{fmt.Errorf(format, args...)} }
