package track

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/godbus/dbus/v5"

	"github.com/ipvs-ha/ipvs-ha/internal/health/unitgroup"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// maxSilence is how long the last result stands while systemd does not answer. A daemon-reload waits up to 90 s for its
// generators.
const maxSilence = 2 * time.Minute

// unit is a looker for a systemd unit. systemd signals changes to the unit.
type unit struct {
	object Object
	wake   notify.Ping
	past   *unitPast

	conn *dbus.Conn // nil = not connected
	path dbus.ObjectPath
	// signalled says that the unit has changed since its properties were read.
	signalled atomic.Bool
	// gaveUp says that the last main process has exited with an error just after its start, according to the signals.
	// Nothing else tells that about a unit of "systemd-run --collect", which vanishes when it fails.
	gaveUp atomic.Bool

	state    unitState
	answered time.Time // zero: never
	last     sight

	cgroup string // empty: not known
	// visible says that this process could see the unit's processes in cgroup.
	visible bool

	members map[string]*member // if the unit only groups others
	room    int                // how many it may have
}

func newUnit(o Object, wake notify.Ping, past *unitPast) *unit {
	return &unit{object: o, wake: wake, past: past, members: map[string]*member{}, room: maxMembers}
}

// A unitPast says whether a unit is known to need a process. It outlives the lookers.
type unitPast struct {
	listened atomic.Bool
	// lostDaemon is unitDetails.entered of the last activation whose daemon was seen to end.
	lostDaemon atomic.Int64

	members   sync.Map // a *memberPast for each name
	memberRan atomic.Bool
}

func (p *unitPast) needsProcess(s unitState) bool {
	return p.listened.Load() || s.details.entered != 0 && p.lostDaemon.Load() == int64(s.details.entered)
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
	err := u.update(ctx)
	if err == nil {
		return u.last.problem, nil
	}
	u.close()
	if u.answered.IsZero() || time.Since(u.answered) > maxSilence {
		return "", fmt.Errorf("ask systemd: %w", err)
	}
	u.last = u.state.judge(u.object, u.past.needsProcess(u.state))
	u.last.doubt = doubt{message: u.object.String() + " keeps its last result, because systemd does not answer", remedy: "wait for a daemon-reload to end, or start dbus"}
	if u.last.problem == "" && u.visible && u.state.hasProcess() && !populated(u.cgroup) {
		u.last.problem = u.object.String() + " has no process left"
	}
	return u.last.problem, nil
}

// update reads and judges the unit. After an error, the former result stands.
func (u *unit) update(ctx context.Context) error {
	state, err := u.read(ctx)
	if err != nil {
		return err
	}

	if u.state.SubState == "running" && state.exited() && state.details.ranAsDaemon() {
		u.past.lostDaemon.Store(int64(state.details.entered))
	}
	state.story = u.state.story.with(state)
	u.state, u.answered = state, time.Now()
	u.last = state.judge(u.object, u.past.needsProcess(state))
	u.last.failedStart = u.last.failedStart || u.last.idle == restMissing && u.gaveUp.Load()
	return nil
}

func (u *unit) lastSight() sight { return u.last }

// A listedUnit is an element of systemd's answer to ListUnitsByNames.
type listedUnit struct {
	Name, Description, LoadState, ActiveState, SubState, Following string

	Path    dbus.ObjectPath
	JobID   uint32
	JobType string
	JobPath dbus.ObjectPath
}

// A listedProcess is an element of systemd's answer to GetUnitProcesses.
type listedProcess struct {
	Cgroup  string
	PID     uint32
	Command string
}

// read asks systemd. The state and the job come from one call: a restart that ended between two calls would look like an
// inactive unit without a job.
func (u *unit) read(ctx context.Context) (s unitState, err error) {
	reconnects := u.conn == nil
	if reconnects {
		if err := u.connect(ctx); err != nil {
			return s, err
		}
	}
	signalled := u.signalled.Swap(false)
	manager := u.conn.Object(systemd, systemdPath)
	var list []listedUnit
	err = manager.CallWithContext(ctx, systemdManager+".ListUnitsByNames", 0, []string{u.object.Unit}).Store(&list)
	if err != nil || len(list) == 0 {
		return s, cmp.Or(err, errors.New("it does not list the unit"))
	}
	s = unitState{listedUnit: list[0], details: u.state.details}
	if s.exited() {
		var processes []listedProcess
		if err := manager.CallWithContext(ctx, systemdManager+".GetUnitProcesses", 0, u.object.Unit).Store(&processes); err != nil {
			return s, err
		}
		s.leftover = len(processes) > 0
	}
	s.hadProcess = s.active() && (u.state.hadProcess || s.SubState == "running" || s.leftover)
	changed := reconnects || signalled || s.listedUnit != u.state.listedUnit || s.leftover != u.state.leftover
	if changed {
		if s.details, err = u.readDetails(ctx, s); err != nil {
			return s, err
		}
		if s.active() {
			u.findCgroup(ctx)
		}
	}

	// Nothing signals that a group has a new member.
	if changed || u.state.members != nil {
		s.members, err = u.readMembers(ctx, s, reconnects || signalled)
	}
	return s, err
}

// readMembers returns nil unless the unit is active, and only groups others. It asks only about a unit that may be one,
// so that it never delays the news of a program's end.
func (u *unit) readMembers(ctx context.Context, s unitState, signalled bool) (*sight, error) {
	hasProgram := s.hasProcess() || s.hadProcess && u.past.needsProcess(s) || s.details.lostDaemon()
	if !s.active() || hasProgram && u.state.members == nil {
		return nil, nil
	}

	group, err := unitgroup.Find(ctx, u.conn, u.object.Unit)
	if group == nil {
		return nil, err
	}
	v, err := u.judgeMembers(ctx, *group, signalled)
	return &v, err
}

// readDetails returns the zero value unless the program of the unit has ended.
func (u *unit) readDetails(ctx context.Context, s unitState) (d unitDetails, err error) {
	if !s.exited() && !s.failed() && !s.ending() {
		return d, nil
	}
	all, err := u.properties(ctx)
	if err != nil {
		return d, err
	}
	if property[string](all, "SubState") != s.SubState { // a signal follows
		return d, nil
	}
	return detailsOf(all), nil
}

func (u *unit) properties(ctx context.Context) (all map[string]dbus.Variant, err error) {
	err = u.conn.Object(systemd, u.path).CallWithContext(ctx, dbusProperties+".GetAll", 0, "").Store(&all)
	return all, err
}

func timeOf(all map[string]dbus.Variant, event string) time.Duration {
	return time.Duration(property[uint64](all, event+"TimestampMonotonic")) * time.Microsecond
}

func detailsOf(all map[string]dbus.Variant) unitDetails {
	at := func(event string) time.Duration { return timeOf(all, event) }
	return unitDetails{
		kind: property[string](all, "Type"), restart: property[string](all, "Restart"),
		result: property[string](all, "Result"), canReload: property[bool](all, "CanReload"),
		restartDelay: time.Duration(property[uint64](all, "RestartUSec")) * time.Microsecond, restarts: property[uint32](all, "NRestarts"),
		mainCode: property[int32](all, "ExecMainCode"), mainStatus: property[int32](all, "ExecMainStatus"), mainEnded: at("ExecMainExit"),
		attempted: max(at("Condition"), lastStartCommand(all)), entered: at("ActiveEnter"), left: at("ActiveExit"), changed: at("StateChange"),
	}
}

// lastStartCommand returns when a service last began a command of its start, or 0. From systemd 254 on, only that shows an
// automatic restart, because the unit's conditions are not tested again.
func lastStartCommand(all map[string]dbus.Variant) (began time.Duration) {
	const monotonicStart = 4 // follows the path, the arguments, a flag and the wall clock's time
	for _, step := range []string{"ExecCondition", "ExecStartPre", "ExecStart"} {
		for _, command := range property[[][]any](all, step) {
			if len(command) > monotonicStart {
				at, _ := command[monotonicStart].(uint64)
				began = max(began, time.Duration(at)*time.Microsecond)
			}
		}
	}
	return began
}

// property returns the zero value for a property that this kind of unit lacks.
func property[T any](all map[string]dbus.Variant, name string) T {
	value, _ := all[name].Value().(T)
	return value
}

// findCgroup keeps the former cgroup if systemd names none: only a service has this property, and only while it has processes.
func (u *unit) findCgroup(ctx context.Context) {
	var cgroup string
	_ = u.conn.Object(systemd, u.path).CallWithContext(ctx, dbusProperties+".Get", 0, systemd+".Service", "ControlGroup").Store(&cgroup)
	u.cgroup = cmp.Or(cgroup, u.cgroup)
	u.visible = u.cgroup != "" && populated(u.cgroup)
}

// populated reports whether a cgroup v2, or one below it, has a process.
func populated(cgroup string) bool {
	for _, mount := range cgroupMounts {
		if text, err := os.ReadFile(mount + cgroup + "/cgroup.events"); err == nil {
			return strings.Contains(string(text), "populated 1")
		}
	}
	return false
}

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
	// Nothing else tells that the file of a stopped unit has changed.
	if err := conn.AddMatchSignalContext(ctx, dbus.WithMatchInterface(systemdManager), dbus.WithMatchMember("Reloading")); err != nil {
		return err
	}
	return u.subscribe(ctx)
}

// subscribe asks the bus for the signals of the unit.
func (u *unit) subscribe(ctx context.Context) error {
	if err := u.conn.Object(systemd, systemdPath).CallWithContext(ctx, systemdManager+".LoadUnit", 0, u.object.Unit).Store(&u.path); err != nil {
		return err
	}
	return u.conn.AddMatchSignalContext(ctx, u.changes()...)
}

func (u *unit) changes() []dbus.MatchOption {
	return []dbus.MatchOption{dbus.WithMatchObjectPath(u.path), dbus.WithMatchInterface(dbusProperties), dbus.WithMatchMember(propertiesSignal)}
}

// DeliverSignal implements dbus.SignalHandler.
func (u *unit) DeliverSignal(_, _ string, signal *dbus.Signal) {
	if signal != nil && len(signal.Body) > 1 && signal.Body[0] == systemd+".Service" {
		changed, _ := signal.Body[1].(map[string]dbus.Variant)
		d := detailsOf(changed)
		u.gaveUp.Store(d.exitedWithError() && d.mainEnded-timeOf(changed, "ExecMainStart") < startTime)
	}

	u.signalled.Store(true)
	u.wake.Send()
}

func (u *unit) close() {
	if u.conn != nil {
		_ = u.conn.Close()
		u.conn = nil
		clear(u.members)
	}
}
