//go:build linux

package main

import (
	"log/slog"
	"os"
	"os/signal"
	"syscall"
)

// ignoreSignals keeps the agent running on signals that do not request a stop. By default,
// SIGHUP ends a Go process, and so does SIGPIPE after a write to a closed standard output or
// error. Both would skip the handover to another director. Keepalived users may also send
// SIGUSR1 and SIGUSR2. The log names the command to use instead of the signal. With dev, SIGHUP
// still ends the agent, because closing its terminal should stop it. stop ends the logging.
func ignoreSignals(log *slog.Logger, dev bool) (stop func()) {
	signal.Ignore(syscall.SIGPIPE)
	signals, done := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(signals, syscall.SIGUSR1, syscall.SIGUSR2)
	if !dev {
		signal.Notify(signals, syscall.SIGHUP)
	}
	go func() {
		defer close(done)
		for s := range signals {
			if s == syscall.SIGHUP {
				log.Warn("SIGHUP ignored; to apply a changed configuration, restart the agent, one node at a time")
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
