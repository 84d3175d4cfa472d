//go:build race

package serving

// The race detector makes each run twenty times as slow.
func init() { *seeds = 1 }
