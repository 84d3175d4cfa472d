//go:build !linux

package durable

// replaceFromReserve returns full, because only an agent's data directory has a reserve.
func replaceFromReserve(_ string, _ []byte, full error) error { return full }
