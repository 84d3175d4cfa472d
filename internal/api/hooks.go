package api

import (
	"context"
	"net/http"
)

// HookRunner is an Agent that can make the directors run the hooks of their present roles.
type HookRunner interface {
	// RunHooks runs standby on the directors that do not own a group, waits, and then runs active on its owner.
	RunHooks(ctx context.Context, q HookRequest) ([]HookRun, error)
}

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

func postHooks(agent Agent) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		runner, ok := agent.(HookRunner)
		if !ok {
			return NewProblem(Refused, "this agent cannot run hooks")
		}
		var q HookRequest
		if err := readJSON(r, &q); err != nil {
			return err
		}
		runs, err := runner.RunHooks(r.Context(), q)
		if err != nil {
			return err
		}
		return writeJSON(w, runs)
	}
}

// RunHooks makes the cluster of c do what HookRunner describes. A failed hook is in the result, and is no error.
func RunHooks(ctx context.Context, c *Client, q HookRequest) (runs []HookRun, err error) {
	_, err = c.do(ctx, http.MethodPost, "/v1/hooks/run", nil, q, &runs)
	return runs, err
}
