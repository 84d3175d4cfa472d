package api

import "context"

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
