package hooks

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// A notice is a problem for status, or nil. One goroutine sets it.
type notice struct{ atomic.Pointer[fault.Fault] }

// set logs a message that is new. The empty message ends the problem.
func (n *notice) set(log *slog.Logger, message string) { n.fail(log, message, nil) }

// fail is set for a message about the error of a command, which may have a remedy.
func (n *notice) fail(log *slog.Logger, message string, err error) {
	switch before := n.Load(); {
	case message == "":
		n.Store(nil)
	case before == nil || before.Message != message || before.Remedy != command.Remedy(err):
		log.Warn("a hook has a problem", "error", message)
		n.Store(&fault.Fault{Code: fault.Hook, Message: message, Remedy: command.Remedy(err), Since: time.Now()})
	}
}
