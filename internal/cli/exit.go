package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
)

// Exit statuses, part of the interface that scripts rely on.
const (
	exitOK      = 0
	exitFailed  = 1 // refused or failed; status --check: something needs attention
	exitUsage   = 2
	exitUnknown = 3 // outcome unknown
	exitPending = 4 // committed, but not yet in every kernel, or a drained director is still active, or a drained server still has connections
	exitRemoved = 5 // agent: the node was removed, or its data directory is a copy or damaged
	exitDisk    = 6 // agent: the disk of its data directory stalls or fails
	exitChanges = 7 // plan --exit-code: apply would change the table; setup --exit-code: it has changed something
)

// errChanges is the result of plan --exit-code with changes. The plan has already been printed.
var errChanges = errors.New("apply would change the table")

// errAttention is the result of a status --check that found faults. They have already
// been printed.
var errAttention = errors.New("something needs attention")

// message returns the text of err for the user, with the next step where there is one.
func message(err error) string {
	var absent *apiclient.NoAgentError
	if errors.As(err, &absent) && absent.Socket == thisHost.Socket {
		return strings.Replace(err.Error(), absent.Error(), "no agent answers at "+absent.Socket, 1) + "\n" + thisHost.Advice()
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

// usageError reports an invalid command line.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }

func usagef(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }
