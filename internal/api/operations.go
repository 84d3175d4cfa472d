package api

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/internal/model/origin"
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

// WithReason returns a context with which a Client tells the agent who asks for an operation, and why. Both appear in
// the operation's event, and may be empty. The agent accepts by only from root, and otherwise names the caller itself.
// reason has at most 256 bytes.
func WithReason(ctx context.Context, by, reason string) context.Context {
	return origin.With(ctx, origin.Origin{By: by, Reason: reason})
}
