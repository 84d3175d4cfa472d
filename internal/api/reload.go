package api

// Reloaded is the outcome of a reload.
type Reloaded struct {
	Node     string   `json:"node"`
	File     string   `json:"file"`
	Changed  []string `json:"changed"`  // the keys whose new values are in effect
	Restart  []string `json:"restart"`  // the keys whose new values need a restart of the agent
	Warnings []string `json:"warnings"` // such as a new entry of track that fails
}
