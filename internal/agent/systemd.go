package agent

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// notifySystemd tells systemd that the agent has started, once listening is closed. If the unit has a watchdog,
// notifySystemd then calls probe three times per watchdog interval, and reports each return until ctx ends. An
// agent whose probe blocks is killed and restarted. Without a service manager, notifySystemd returns at once. See
// sd_notify(3).
func notifySystemd(ctx context.Context, listening <-chan struct{}, probe func(), log *slog.Logger) {
	select {
	case <-listening:
	case <-ctx.Done():
		return
	}
	if !tell(daemon.SdNotifyReady, log) {
		return
	}
	interval, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		log.Warn("cannot read the interval of systemd's watchdog", "error", err)
	}
	if interval == 0 {
		return
	}
	ticker := time.NewTicker(interval / 3)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			probe()
			tell(daemon.SdNotifyWatchdog, log)
		case <-ctx.Done():
			return
		}
	}
}

// extendStop asks systemd, when ctx ends, to give the agent the time that its last hooks may need.
func extendStop(ctx context.Context, needed func() time.Duration, log *slog.Logger) {
	<-ctx.Done()
	if d := needed(); d > 0 {
		tell(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", (d+5*time.Second).Microseconds()), log)
	}
}

// tellReloading tells systemd that a reload begins, or that it has ended, whatever its outcome.
func tellReloading(begins bool, log *slog.Logger) {
	state := daemon.SdNotifyReady
	if begins {
		state = daemon.SdNotifyReloading + "\n" + daemon.SdNotifyMonotonicUsec() // for units with Type=notify-reload
	}
	tell(state, log)
}

// tell sends state to systemd, and reports whether there is a service manager.
func tell(state string, log *slog.Logger) bool {
	sent, err := daemon.SdNotify(false, state)
	if err != nil {
		log.Warn("cannot notify systemd", "state", state, "error", err)
	}
	return sent || err != nil
}
