package api

// HookRequest selects the hooks to run.
type HookRequest struct {
	Group string `json:"group,omitempty"` // empty: all
	// Force runs active even if standby has not succeeded on every other director.
	Force bool `json:"force,omitempty"`
}

// HookRun is the outcome of one hook on one director. A group for which no director has hooks has none.
type HookRun struct {
	Group string `json:"group"`
	Node  string `json:"node,omitempty"` // empty: the group has no owner
	Hook  string `json:"hook"`
	Error string `json:"error,omitempty"` // empty: it has succeeded
}
