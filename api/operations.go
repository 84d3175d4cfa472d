package api

// The kinds of the events that record an operation.
const (
	EventMemberRemoved  = "member-removed"
	EventMemberReplaced = "member-replaced"
)
