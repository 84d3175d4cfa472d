package apiserver

import "errors"

// peerUser fails, because only agents identify callers, and they need Linux.
func peerUser(int) (uint32, error) { return 0, errors.ErrUnsupported }
