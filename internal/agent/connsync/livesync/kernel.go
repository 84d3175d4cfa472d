package livesync

import (
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// A Kernel opens the sockets that reach the sync daemons. Package syncd describes them.
type Kernel interface {
	Alarm() (quiet.Alarm, error)
	Index(name string) (int, error)
	Nudger(master ipvs.Daemon) (Nudger, error)
	Capture(master ipvs.Daemon) (Capture, error)
	Injector(backup ipvs.Daemon) (conns.Daemon, error)
	Listener(backup ipvs.Daemon) (Listener, error)
}

// A Nudger is a *syncd.Nudger.
type Nudger interface {
	Nudge(t syncd.Token, urgent bool) error
	Needed() bool
	Ordered() bool
	Close() error
}

// A Capture is a *syncd.Capture.
type Capture interface {
	Next() ([]byte, error)
	Dropped() (uint64, error)
	Close() error
}

// A Listener is a *syncd.Listener.
type Listener interface {
	Next() (t syncd.Token, streamed bool, err error)
	Close() error
}

// Host is the Kernel of this host.
type Host struct{ syncd.Host }

// Alarm implements Kernel.
func (Host) Alarm() (quiet.Alarm, error) { return quiet.NewAlarm() }

// Nudger implements Kernel.
func (Host) Nudger(master ipvs.Daemon) (Nudger, error) { return syncd.OpenNudger(master) }

// Capture implements Kernel.
func (Host) Capture(master ipvs.Daemon) (Capture, error) { return syncd.OpenCapture(master) }

// Injector implements Kernel.
func (Host) Injector(backup ipvs.Daemon) (conns.Daemon, error) { return syncd.OpenInjector(backup) }

// Listener implements Kernel.
func (Host) Listener(backup ipvs.Daemon) (Listener, error) { return syncd.Listen(backup) }
