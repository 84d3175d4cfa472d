//go:build linux

package host

import (
	"log/slog"
	"os"
	"os/signal"
	"syscall"
)

// handleSignals keeps the process running on signals that do not request a stop. By default,
// SIGHUP ends a Go process, and so does SIGPIPE after a write to a closed standard output or
// error. Both would skip the handover to another director. Keepalived users may also send
// SIGUSR1 and SIGUSR2. The log names the command to use instead of the signal. SIGHUP calls
// hangUp; if that is nil, it still ends the process. stop ends the handling.
func handleSignals(log *slog.Logger, hangUp func()) (stop func()) {
	signal.Ignore(syscall.SIGPIPE)
	signals, done := make(chan os.Signal, 3), make(chan struct{})
	signal.Notify(signals, syscall.SIGUSR1, syscall.SIGUSR2)
	if hangUp != nil {
		signal.Notify(signals, syscall.SIGHUP)
	}
	go func() {
		defer close(done)
		for s := range signals {
			if s == syscall.SIGHUP {
				hangUp()
			} else {
				log.Warn("signal ignored; to see the state of the cluster, run: ipvs-ha status", "signal", s)
			}
		}
	}()
	return func() {
		signal.Stop(signals)
		close(signals)
		<-done
	}
}
