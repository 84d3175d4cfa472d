package track

import (
	"testing"
	"time"
)

func TestUnitStory(t *testing.T) {
	look := func(state, job string, d unitDetails) unitState {
		s := stateOf(state, d)
		s.JobType = job
		return s
	}
	ended := func(result string, code, status int32) unitDetails {
		return unitDetails{kind: "notify", restart: "always", result: result, mainCode: code, mainStatus: status, attempted: 1, entered: 2, mainEnded: time.Hour}
	}
	killed, slow, refused := ended("signal", mainKilled, 9), ended("signal", mainKilled, 9), ended("exit-code", mainExited, 1)
	slow.restartDelay = time.Minute
	refused.attempted, refused.restarts = time.Hour, 5
	hangs, checkFails := refused, refused
	hangs.result, hangs.restarts = "timeout", 0
	checkFails.mainEnded, checkFails.restarts = time.Minute, 0
	limited := refused
	limited.attempted += time.Second
	uncleanStop := ended("exit-code", mainExited, 143)
	uncleanStop.restarts = 1
	var none unitDetails
	runs, starts, rests := look("active/running", "", none), look("activating/start", "start", none), look("inactive/dead", "", none)
	waits := func(d unitDetails) unitState { return look("activating/auto-restart", "", d) }
	ends := func(d unitDetails) unitState { return look("deactivating/stop-sigterm", "", d) }
	fails := func(d unitDetails) unitState { return look("failed/failed", "", d) }
	stops := func(job string) unitState { return look("deactivating/stop-sigterm", job, none) }
	for _, c := range []struct {
		want  string
		looks []unitState
	}{
		{"was killed", []unitState{runs, ends(killed)}},
		{"was killed, and systemd restarted it", []unitState{runs, ends(killed), waits(killed), stops("restart"), starts}},
		{"was killed, and systemd will restart it", []unitState{runs, waits(slow)}},
		{"was killed, and systemd restarted it", []unitState{runs, waits(slow), starts}},
		{"was killed", []unitState{runs, waits(slow), rests}},
		{"was killed", []unitState{runs, ends(ended("success", mainExited, 143))}},
		{"crashed (SIGSEGV)", []unitState{runs, fails(ended("exit-code", mainExited, 139))}},
		{"ran out of memory", []unitState{runs, fails(ended("oom-kill", mainKilled, 9))}},
		{"exited with status 3", []unitState{runs, fails(ended("exit-code", mainExited, 3)), starts}},
		{"was stopped", []unitState{runs, waits(killed), runs, stops("stop"), rests, starts}},
		{"was killed, then failed to start (exit status 1), and systemd keeps trying", []unitState{runs, waits(killed), starts, waits(refused), starts}},
		{
			"was stopped for a restart, then failed to start (exit status 1), and systemd gave up restarting it",
			[]unitState{runs, stops("restart"), starts, waits(refused), fails(limited), starts},
		},
		{"was killed", []unitState{runs, waits(slow), stops("stop"), rests}},
		{"was stopped", []unitState{runs, stops("stop"), fails(uncleanStop)}},
		{"failed to start (exit status 1)", []unitState{starts, waits(refused), starts, rests}},
		{"failed to start (exit status 1)", []unitState{starts, waits(refused), starts, stops("stop"), fails(uncleanStop)}},
		{"failed to start in time", []unitState{starts, fails(hangs)}},
		{"failed to start", []unitState{starts, fails(checkFails)}},
		{"has stopped", []unitState{runs, rests}},
		{"is not running", []unitState{rests}},
		{"is starting", []unitState{rests, starts}},
	} {
		var s unitState
		for _, next := range c.looks {
			next.story = s.story.with(next)
			s = next
		}
		if got := s.judge(Object{Unit: "a.service"}, false).problem; got != "a.service "+c.want {
			t.Errorf("%s, want %s", got, c.want)
		}
	}
}

func TestNoRestartIsClaimedThatAHookMayCancel(t *testing.T) {
	s := stateOf("activating/auto-restart", unitDetails{restart: "always", result: "signal", mainCode: mainKilled, mainStatus: 9})
	s.story = unitStory{ran: true}.with(s)
	if got := s.judge(Object{Unit: "a.service", OwnerOnly: true}, false).problem; got != "a.service was killed" {
		t.Error(got)
	}
}
