//go:build race

package history

// The race detector makes each history much slower.
func init() { *seeds = 4 }
