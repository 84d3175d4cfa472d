package api

import (
	"context"
	"net/http"
)

// Reloader is an Agent that can read its configuration file again.
type Reloader interface {
	// Reload applies the file of this node, as far as that needs no restart. After an error of the kind Refused,
	// nothing has changed. by is the caller's name, for display.
	Reload(ctx context.Context, by string) (Reloaded, error)
}

// Reloaded is the outcome of a reload.
type Reloaded struct {
	Node     string   `json:"node"`
	File     string   `json:"file"`
	Changed  []string `json:"changed"`  // the keys whose new values are in effect
	Restart  []string `json:"restart"`  // the keys whose new values need a restart of the agent
	Warnings []string `json:"warnings"` // such as a new entry of track that fails
}

func postReload(agent Agent) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		reloader, ok := agent.(Reloader)
		if !ok {
			return NewProblem(Refused, "this agent cannot reload its configuration")
		}
		result, err := reloader.Reload(r.Context(), author(r, ""))
		if err != nil {
			return err
		}
		result.Changed, result.Restart, result.Warnings = orEmpty(result.Changed), orEmpty(result.Restart), orEmpty(result.Warnings)
		return writeJSON(w, result)
	}
}

// Reload makes the agent of c apply its configuration file, and waits for the outcome. It concerns no other node.
func Reload(ctx context.Context, c *Client) (result Reloaded, err error) {
	_, err = c.do(ctx, http.MethodPost, "/v1/reload", nil, nil, &result)
	return result, err
}
