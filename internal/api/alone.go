package api

import "context"

type (
	aloneKey    struct{}
	outdatedKey struct{}
	forceKey    struct{}
)

// OnAlone returns a context for calls of a Client or an Agent. If such a call reads while half of a pair serves
// alone, it calls note with the name of that director before it returns. The answer has every acknowledged change,
// but is not linearizable: it may have changes whose outcome was unknown, and which the other half lacks.
// OnOutdated has the exception.
func OnAlone(ctx context.Context, note func(director string)) context.Context {
	return context.WithValue(ctx, aloneKey{}, note)
}

// NoteAlone is how an Agent marks its answer; see OnAlone. It does nothing if director is "".
func NoteAlone(ctx context.Context, director string) {
	if note, ok := ctx.Value(aloneKey{}).(func(string)); ok && director != "" {
		note(director)
	}
}

// OnOutdated is like OnAlone, for reads and recoveries on a director whose table may be old: its peer may have accepted
// changes while it was stopped. It also marks what a member without a leader reads from its whole log, which may have a
// change that is never committed.
func OnOutdated(ctx context.Context, note func()) context.Context {
	return context.WithValue(ctx, outdatedKey{}, note)
}

// NoteOutdated is how an Agent marks its answer; see OnOutdated.
func NoteOutdated(ctx context.Context) {
	if note, ok := ctx.Value(outdatedKey{}).(func()); ok {
		note()
	}
}

// WithForce returns a context for Agent.Recover, Agent.Transfer and Agent.TransferGroup. Without force, they refuse a
// director whose table may be old, or whose database may be stale.
func WithForce(ctx context.Context, force bool) context.Context {
	return context.WithValue(ctx, forceKey{}, force)
}

// Forced returns the argument of WithForce, or false.
func Forced(ctx context.Context) bool { return ctx.Value(forceKey{}) == true }
