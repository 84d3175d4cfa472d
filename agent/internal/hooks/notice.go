package hooks

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

// A notice is a problem for status, or nil. One goroutine sets it.
type notice struct{ atomic.Pointer[fault.Fault] }

// set logs a message that is new. The empty message ends the problem.
func (n *notice) set(log *slog.Logger, message string) {
	switch before := n.Load(); {
	case message == "":
		n.Store(nil)
	case before == nil || before.Message != message:
		log.Warn("a hook has a problem", "error", message)
		n.Store(&fault.Fault{Code: fault.Hook, Message: message, Since: time.Now()})
	}
}
