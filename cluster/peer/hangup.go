package peer

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
)

// hungUp reports whether either side has just closed the connection, as a stopping agent does. That is no refusal.
func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) ||
		errors.Is(err, net.ErrClosed) || errors.Is(err, context.Canceled)
}
