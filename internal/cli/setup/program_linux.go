package setup

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/godbus/dbus/v5"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
)

// busTimeout keeps a bus that hangs from holding setup up.
const busTimeout = 5 * time.Second

// warnOfUnit warns if the agent cannot see the unit run. That is no error, because the program may be installed later.
func (s *Setup) warnOfUnit(ctx context.Context, unit string) {
	asking, cancel := context.WithTimeoutCause(ctx, busTimeout, fmt.Errorf("waited %v", busTimeout))
	defer cancel()
	var problem string
	switch state, err := loadState(asking, unit); {
	case state == "loaded", ctx.Err() != nil:
		return
	case err != nil && !nodefiles.HasSystemd():
		problem = "systemd does not run this host"
	case err != nil:
		problem = fmt.Sprintf("systemd does not answer over dbus (%v); install and start dbus", cmp.Or(context.Cause(asking), err))
	case state == "not-found":
		problem = "this host's systemd does not know that unit; install the program, or correct the name and add --force"
	default:
		problem = fmt.Sprintf("systemd cannot load that unit (%s); see systemctl status %s", state, nodefiles.Quote(unit))
	}
	fmt.Fprintf(s.Warnings, "\nwarning: the check of %s will fail, because %s\n"+
		"To track a process instead, replace --program with --track process=NAME, and add --force.\n", unit, problem)
}

// loadState returns systemd's LoadState of a unit. It asks over dbus like the agent, because systemctl works without it.
func loadState(ctx context.Context, unit string) (state string, err error) {
	const systemd = "org.freedesktop.systemd1"
	conn, err := dbus.ConnectSystemBus(dbus.WithContext(ctx))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	var object dbus.ObjectPath
	if err := conn.Object(systemd, "/org/freedesktop/systemd1").CallWithContext(ctx, systemd+".Manager.LoadUnit", 0, unit).Store(&object); err != nil {
		return "", err
	}
	err = conn.Object(systemd, object).CallWithContext(ctx, "org.freedesktop.DBus.Properties.Get", 0, systemd+".Unit", "LoadState").Store(&state)
	return state, err
}
