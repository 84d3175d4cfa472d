package track

import (
	"strings"
	"testing"
	"time"
)

const mainKilled = 2

// stateOf reads ACTIVE/SUB, as systemctl list-units shows them.
func stateOf(text string, d unitDetails) unitState {
	active, sub, _ := strings.Cut(text, "/")
	return unitState{listedUnit: listedUnit{LoadState: "loaded", ActiveState: active, SubState: sub}, details: d}
}

func TestActiveUnitWithoutProcess(t *testing.T) {
	const passes, doubtful, dead = "passes", "doubtful", "dead"
	for name, c := range map[string]struct {
		details                      unitDetails
		hadProcess, leftover, daemon bool
		want                         string
	}{
		"sets up an interface":                       {details: unitDetails{kind: "oneshot", mainCode: mainExited, changed: time.Hour}, want: passes},
		"a script that is done":                      {details: unitDetails{kind: "simple", mainCode: mainExited, mainEnded: 5 * time.Second}, hadProcess: true, want: passes},
		"a long job, or a daemon that exits with 0":  {details: unitDetails{kind: "simple", mainCode: mainExited, mainEnded: time.Hour}, hadProcess: true, want: doubtful},
		"the same, but it has listened":              {details: unitDetails{kind: "simple", mainCode: mainExited}, daemon: true, want: dead},
		"killed":                                     {details: unitDetails{kind: "exec", mainCode: mainKilled, mainStatus: 15}, want: dead},
		"replaced by a new master":                   {details: unitDetails{kind: "forking", mainCode: mainKilled}, leftover: true, daemon: true, want: passes},
		"an init script that leaves no process":      {details: unitDetails{kind: "forking"}, want: doubtful},
		"an init script with a brief helper":         {details: unitDetails{kind: "forking", changed: 2 * time.Second}, hadProcess: true, want: doubtful},
		"an exit with 1 that systemd ignores":        {details: unitDetails{kind: "simple", mainCode: mainExited, mainStatus: 1}, want: doubtful},
		"an init script's daemon":                    {details: unitDetails{kind: "forking", changed: time.Hour}, want: dead},
		"an init script that may have been reloaded": {details: unitDetails{kind: "forking", changed: time.Hour, canReload: true}, hadProcess: true, want: doubtful},
		"a one-shot unit's daemon runs":              {details: unitDetails{kind: "oneshot", mainCode: mainExited}, hadProcess: true, leftover: true, daemon: true, want: passes},
		"a one-shot unit's daemon has ended":         {details: unitDetails{kind: "oneshot", mainCode: mainExited}, hadProcess: true, daemon: true, want: dead},
		"a one-shot unit's helper has ended":         {details: unitDetails{kind: "oneshot", mainCode: mainExited}, hadProcess: true, want: doubtful},
	} {
		s := stateOf("active/exited", c.details)
		s.hadProcess, s.leftover = c.hadProcess, c.leftover
		v, got := s.judge(Object{Unit: "a.service", AtOnce: true}, c.daemon), passes
		if v.problem != "" {
			got = dead
		} else if v.doubt.message != "" {
			got = doubtful
		}
		if got != c.want || v.final != (got == dead) || (v.idle == restDead) != (got == dead) {
			t.Errorf("%s: %+v, want %s", name, v, c.want)
		}
	}
}

func TestFailedStartOfAUnit(t *testing.T) {
	const start, ms = time.Hour, time.Millisecond
	// ran is a service that became active, and whose main process ended so much later.
	ran := func(kind string, code, status int32, lasted time.Duration) unitDetails {
		return unitDetails{kind: kind, mainCode: code, mainStatus: status, attempted: start - ms, entered: start, mainEnded: start + lasted, left: start + lasted + ms}
	}
	stopped := ran("simple", mainExited, 1, time.Second)
	stopped.left -= 100 * ms
	for name, c := range map[string]struct {
		details unitDetails
		want    bool
	}{
		"never active":                       {unitDetails{kind: "forking", attempted: start}, true},
		"a start that a stop has cancelled":  {unitDetails{kind: "forking", attempted: start, result: "signal"}, false},
		"a missing EnvironmentFile":          {unitDetails{kind: "notify", entered: start, left: 2 * start, result: "resources"}, true},
		"a restart with a bad file":          {unitDetails{kind: "notify", entered: start, left: 2 * start, attempted: 2*start + ms}, true},
		"a simple service with a bad file":   {ran("simple", mainExited, 1, 20*ms), true},
		"a simple service without a program": {ran("simple", mainExited, 203, ms), true},
		"a later exit":                       {ran("simple", mainExited, 1, 4*time.Second), false},
		"an exit after it was ready":         {ran("notify", mainExited, 1, time.Second), false},
		"killed at once":                     {ran("simple", mainKilled, 9, time.Second), false},
		"its worker is killed at once":       {ran("simple", mainExited, 137, time.Second), false},
		"an unclean stop":                    {stopped, false},
	} {
		for _, state := range []string{"failed/failed", "activating/auto-restart"} {
			if got := stateOf(state, c.details).judge(Object{Unit: "a.service"}, false).failedStart; got != c.want {
				t.Errorf("%s, %s: a failed start: %t", name, state, got)
			}
		}
	}
}

func TestUnitThatCannotBeLoaded(t *testing.T) {
	for _, c := range []struct {
		unit, load, state, want string
		unloadable              bool
	}{
		{"haprxy.service", "not-found", "inactive/dead", "systemd has no unit haprxy.service", true},
		{"a.service", "masked", "inactive/dead", "unit a.service is masked", true},
		{"a.service", "bad-setting", "inactive/dead", "systemd cannot load unit a.service (bad-setting)", true},
		{"a.service", "not-found", "active/running", "", false},
		{"srv.mount", "not-found", "inactive/dead", "systemd has no unit srv.mount", false},
	} {
		s := stateOf(c.state, unitDetails{})
		s.LoadState = c.load
		if v := s.judge(Object{Unit: c.unit}, false); v.problem != c.want || v.idle.unloadable() != c.unloadable || (v.remedy == "") != (c.want == "") {
			t.Errorf("%+v: %+v", c, v)
		}
	}
}
