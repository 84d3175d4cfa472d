package track

import (
	"context"
	"fmt"

	"github.com/godbus/dbus/v5"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// unit is a looker for a systemd unit. systemd signals changes to the unit.
type unit struct {
	name string
	wake notify.Ping

	conn   *dbus.Conn // nil = not connected
	object dbus.BusObject
	cgroup string // empty: not known
	asked  bool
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
	var state string
	if err := u.object.CallWithContext(ctx, dbusProperties+".Get", 0, systemdUnit, "ActiveState").Store(&state); err != nil {
		u.close()
		return "", fmt.Errorf("ask systemd: %w", err)
	}
	switch state {
	case "active", "reloading", "refreshing":
		if !u.asked { // only a service has this property
			u.asked = true
			_ = u.object.CallWithContext(ctx, dbusProperties+".Get", 0, systemd+".Service", "ControlGroup").Store(&u.cgroup)
		}
		return "", nil
	}
	u.asked = false
	return fmt.Sprintf("unit %s is %s", u.name, state), nil
}

func (u *unit) connect(ctx context.Context) error {
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, end) // in case the bus hangs
	conn, err := dbus.ConnectSystemBus(dbus.WithContext(life), dbus.WithSignalHandler(u))
	if err != nil {
		end()
		return err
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
