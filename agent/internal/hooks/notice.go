package hooks

import (
	"log/slog"
	"strings"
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
		n.Store(&fault.Fault{Code: fault.Hook, Message: message, Remedy: remedyFor(message), Since: time.Now()})
	}
}

// remedyFor returns advice if a script complains that it lacks the rights which keepalived gave it, or else "".
// The checker sets no locale, so these are the C library's words; the agent's own errors are in lower case.
func remedyFor(message string) string {
	for _, complaint := range []string{"Permission denied", "Read-only file system", "Operation not permitted"} {
		if strings.Contains(message, complaint) {
			return `hooks run without privileges; set User= and ReadWritePaths= with systemctl edit ipvs-ha-checker, as "Privileged commands" in docs/reference/hooks.md shows`
		}
	}
	return ""
}
