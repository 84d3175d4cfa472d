package track

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/godbus/dbus/v5"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// unit is a looker for a systemd unit. systemd signals changes to the unit.
type unit struct {
	name   string
	atOnce bool // see Object.AtOnce
	wake   notify.Ping

	conn   *dbus.Conn // nil = not connected
	object dbus.BusObject
	cgroup string // empty: not known
	asked  bool
	final  bool // by the last look, nothing will start the unit again; only with atOnce
}

// Names on the bus.
const (
	systemd          = "org.freedesktop.systemd1"
	systemdManager   = systemd + ".Manager"
	systemdUnit      = systemd + ".Unit"
	systemdPath      = dbus.ObjectPath("/org/freedesktop/systemd1")
	dbusProperties   = "org.freedesktop.DBus.Properties"
	propertiesSignal = "PropertiesChanged"
)

func (u *unit) look(ctx context.Context) (string, error) {
	if u.conn == nil {
		if err := u.connect(ctx); err != nil {
			u.close()
			return "", fmt.Errorf("ask systemd: %w", err)
		}
	}
	state, job, err := u.state(ctx)
	if err != nil {
		u.close()
		return "", fmt.Errorf("ask systemd: %w", err)
	}
	u.final = u.atOnce && u.staysDown(ctx, state, job)
	switch state {
	case "active", "reloading", "refreshing":
		if u.final { // the job may wait for other units
			return fmt.Sprintf("unit %s is about to stop", u.name), nil
		}
		if !u.asked { // only a service has this property
			u.asked = true
			_ = u.object.CallWithContext(ctx, dbusProperties+".Get", 0, systemd+".Service", "ControlGroup").Store(&u.cgroup)
		}
		return "", nil
	}
	u.asked = false
	return fmt.Sprintf("unit %s is %s", u.name, state), nil
}

// A listedUnit is an element of systemd's answer to ListUnitsByNames.
type listedUnit struct {
	Name, Description, LoadState, ActiveState, SubState, Following string

	Path    dbus.ObjectPath
	JobID   uint32
	JobType string
	JobPath dbus.ObjectPath
}

// state returns the unit's ActiveState and, with atOnce, the type of its job or "". Both come from one call: a restart
// that ended between two calls would look like an inactive unit without a job.
func (u *unit) state(ctx context.Context) (state, job string, err error) {
	if !u.atOnce {
		err = u.object.CallWithContext(ctx, dbusProperties+".Get", 0, systemdUnit, "ActiveState").Store(&state)
		return state, "", err
	}
	var list []listedUnit
	err = u.conn.Object(systemd, systemdPath).CallWithContext(ctx, systemdManager+".ListUnitsByNames", 0, []string{u.name}).Store(&list)
	if err != nil || len(list) == 0 {
		return "", "", cmp.Or(err, errors.New("it does not list the unit"))
	}
	return list[0].ActiveState, list[0].JobType, nil
}

// staysDown reports whether the unit has ended or is ending, and systemd will not start it again. A unit that waits
// for an automatic restart is "activating".
func (u *unit) staysDown(ctx context.Context, state, job string) bool {
	switch {
	case job != "":
		return job == "stop"
	case state == "deactivating": // it has ended by itself, and systemd decides about a restart only after the clean-up
		var restart string
		err := u.object.CallWithContext(ctx, dbusProperties+".Get", 0, systemd+".Service", "Restart").Store(&restart)
		return err == nil && restart == "no"
	}
	return state == "inactive" || state == "failed"
}

func (u *unit) isFinal() bool { return u.final }

func (u *unit) connect(ctx context.Context) error {
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, end) // in case the bus hangs
	conn, err := dbus.ConnectSystemBus(dbus.WithContext(life), dbus.WithSignalHandler(u))
	if err != nil {
		end()
		return fmt.Errorf("%w; install and start dbus, or track the process", err)
	}
	u.conn = conn
	if !stop() {
		return ctx.Err()
	}
	manager := conn.Object(systemd, systemdPath)
	if err := manager.CallWithContext(ctx, systemdManager+".Subscribe", 0).Err; err != nil {
		return err
	}
	var path dbus.ObjectPath
	if err := manager.CallWithContext(ctx, systemdManager+".LoadUnit", 0, u.name).Store(&path); err != nil {
		return err
	}
	u.object = conn.Object(systemd, path)
	return conn.AddMatchSignalContext(ctx, dbus.WithMatchObjectPath(path), dbus.WithMatchInterface(dbusProperties), dbus.WithMatchMember(propertiesSignal))
}

// DeliverSignal implements dbus.SignalHandler.
func (u *unit) DeliverSignal(string, string, *dbus.Signal) { u.wake.Send() }

func (u *unit) close() {
	if u.conn != nil {
		_ = u.conn.Close()
		u.conn, u.asked = nil, false
	}
}
