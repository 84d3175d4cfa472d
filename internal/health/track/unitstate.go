package track

import (
	"fmt"
	"strings"
	"time"
)

// A unitState is what systemd says about a unit.
type unitState struct {
	listedUnit
	details unitDetails
	// leftover says that a unit that has exited still has a process.
	leftover bool
	// hadProcess says that a process was seen since the unit became active.
	hadProcess bool
	story      unitStory
	// members is what its members say. It is nil unless the unit is active, and only groups others.
	members *sight
}

// unitDetails tell how the program of a unit has ended. The times are those of systemd's monotonic clock.
type unitDetails struct {
	kind, restart, result string
	canReload             bool
	restartDelay          time.Duration
	restarts              uint32

	// mainCode is the si_code of the main process, or 0 if systemd knows none.
	mainCode, mainStatus int32
	mainEnded            time.Duration

	// attempted is when the last start began, and entered and left are when the unit was last active.
	attempted, entered, left time.Duration
	changed                  time.Duration
}

// mainExited is the si_code of a process that no signal has ended; see waitid(2).
const mainExited = 1

func (s unitState) active() bool {
	return s.ActiveState == "active" || s.ActiveState == "reloading" || s.ActiveState == "refreshing"
}

// exited reports whether the unit is active only because of RemainAfterExit, as units made from init scripts may be.
func (s unitState) exited() bool { return s.ActiveState == "active" && s.SubState == "exited" }

func (s unitState) hasProcess() bool { return s.SubState == "running" || s.leftover }

// failed reports whether the unit has failed, or waits for its automatic restart.
func (s unitState) failed() bool { return s.ActiveState == "failed" || s.SubState == "auto-restart" }

// ending reports whether the program has ended by itself, and systemd cleans up.
func (s unitState) ending() bool { return s.ActiveState == "deactivating" && s.JobType == "" }

// judge returns what the state means for o. daemon says that the unit is known to need a process.
//
// An active unit without a process may be a daemon that has died, or a job that is done. It is a daemon if it has ever
// listened on a port, or if lostDaemon says so. mayNeedProcess leaves the cases that are in doubt.
func (s unitState) judge(o Object, daemon bool) (v sight) {
	empty := s.exited() && !s.leftover
	switch {
	case o.AtOnce && s.JobType == "stop" && s.active(): // the job may wait for other units
		v.problem = o.Unit + " was told to stop"
	case s.members != nil:
		return *s.members
	case empty && (daemon || s.details.lostDaemon()):
		v.problem, v.remedy = "the program of "+o.String()+" has died, although systemd calls the unit active", "run: systemctl restart "+o.Unit
		v.idle = restDead
	case empty && s.mayNeedProcess():
		v.doubt = doubt{
			message: o.String() + " is active without a process, and passes although its program may have died",
			remedy:  "if it needs a process, restart it, and track that process too, as in {process: NAME}",
		}
	case s.active():
	case s.LoadState != "loaded":
		v = s.loadProblem(o)
	default:
		v.problem = o.Unit + " " + s.story.tell(s, o.OwnerOnly)
	}
	v.failed, v.stopped = s.ActiveState == "failed", s.ActiveState == "inactive" && s.JobType == ""
	v.failedStart = s.failed() && s.details.failedStart()
	crashed := v.problem != "" && s.JobType == ""
	v.final = o.MoveOnCrash && crashed || o.AtOnce && v.problem != "" && s.staysDown()
	return v
}

// staysDown reports whether systemd will not start a unit again that has a problem. One that waits for an automatic
// restart is "activating".
func (s unitState) staysDown() bool {
	switch {
	case s.JobType != "":
		return s.JobType == "stop"
	case s.ending(): // systemd decides about a restart only after the clean-up
		return s.details.restart == "no"
	}
	return s.ActiveState != "activating"
}

// lostDaemon reports whether a unit without a process proves that it needs one. A program that exits may be done.
func (d unitDetails) lostDaemon() bool {
	killed := d.mainCode != 0 && d.mainCode != mainExited && d.kind != "oneshot"
	return killed || d.ranAsDaemon() && !d.canReload
}

// ranAsDaemon reports whether an init script, which has no main process, has run for long before its last change of
// state. That change is the end of its processes, unless it was a reload.
func (d unitDetails) ranAsDaemon() bool {
	return d.kind == "forking" && d.mainCode == 0 && d.changed-d.entered > earlyTime
}

// mayNeedProcess reports whether nothing shows that a unit without a process is meant to have none.
func (s unitState) mayNeedProcess() bool {
	d := s.details
	switch {
	case d.kind == "":
		return false
	case d.kind == "oneshot":
		return s.hadProcess
	}
	return d.mainCode == 0 || d.mainStatus != 0 || d.mainEnded-d.entered > earlyTime
}

// failedStart tells a start that has failed from a crash and from an unclean stop.
func (d unitDetails) failedStart() bool {
	signalled := d.result == "signal" || d.passedOnSignal()
	if d.result == "resources" { // systemd could not run any command, so no time shows the attempt
		return true
	}
	if d.attempted > d.entered { // a stop cancels a start with a signal, as when the VIPs leave during an automatic restart
		return !signalled
	}
	// Other kinds of services are active before their program has read its configuration.
	reportsStart := strings.HasPrefix(d.kind, "notify") || d.kind == "dbus" || d.kind == "oneshot"
	gaveUp := d.exitedWithError() && !signalled && d.mainEnded <= d.left
	return !reportsStart && gaveUp && d.left-d.entered < startTime
}

func (d unitDetails) exitedWithError() bool {
	return d.mainCode == mainExited && d.mainStatus != 0 && !d.passedOnSignal()
}

func (s unitState) loadProblem(o Object) sight {
	switch s.LoadState {
	case "not-found":
		v := sight{problem: "systemd has no " + o.String(), remedy: "install the program, or correct track in the configuration"}
		if !madeAtRunTime(o.Unit) {
			v.idle = restMissing
		}
		return v
	case "masked":
		return sight{problem: o.String() + " is masked", remedy: "run: systemctl unmask " + o.Unit, idle: restMasked}
	}
	return sight{
		problem: fmt.Sprintf("systemd cannot load %s (%s)", o, s.LoadState),
		remedy:  "correct the unit's file, and run: systemctl daemon-reload", idle: restInvalid,
	}
}

// madeAtRunTime reports whether a unit of this kind may exist only while it is active.
func madeAtRunTime(unit string) bool {
	kind := unit[strings.LastIndexByte(unit, '.')+1:]
	return kind == "scope" || kind == "mount" || kind == "swap" || kind == "device"
}
