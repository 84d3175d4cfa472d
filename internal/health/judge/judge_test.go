package judge_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestVerdicts(t *testing.T) {
	for name, lines := range map[string]string{
		"failures and successes": `
			service 0 1 2 3         =>
			web 1+ 2+ 3+            =>
			web 1-                  => 1:0
			web 2- 3+50             => 1:0 2:0 3:50
			web 1+ 2+ 3+            =>`,
		"all fail": `
			service 0 1 2           =>
			web 1- 2-               => down 1:0 2:0
			web 2+                  => 1:0`,
		"the least share of all checks": `
			service 0 checks=disk,web 1 2
			web 1+ 2+               =>
			disk 1+50 2+            => 1:50
			web 1-                  => 1:0
			disk 1+                 => 1:0
			web 1+30                => 1:30`,
		"one failure is enough before the other check has a result": `
			service 0 checks=disk,web 1 2
			web 1-                  => 1:0`,
		"without checks": `
			service 0 1= 2 3
			web 1- 2- 3-            => 2:0 3:0
			service 0 checks= 1 2 3 =>
			service 0 1= 2 3=       =>`,
		"a new service starts at once": `
			service 0 1 2 3         =>
			web 1+                  =>
			web 2-                  => 2:0
			web 3+                  => 2:0`,
		"a service for a primary presumes nothing": `
			service 0 fail_open="never" when_down="remove" 1 2   => down 1:0 2:0
			web 1+ 2-                                            => 2:0
			web 1-                                               => down 1:0 2:0
			service 0 fail_open="never" when_down="remove" 1 2 3 => down 1:0 2:0 3:0`,
		"a service for a primary waits for no proof of its check": `
			service 0 fail_open="never" when_down="remove" 1 2                 => down 1:0 2:0
			web 1+ 2+                                                          =>
			service 0 checks=disk,web fail_open="never" when_down="remove" 1 2 =>
			disk 1- 2-                                                         => down 1:0 2:0`,
		"a takeover keeps the kernel's servers until one passes": `
			inherit 1
			service 0 fail_open="never" when_down="remove" 1 2 9b= => 2:0
			after 1h                => 2:0
			web 1- 2-               => 2:0
			define web=/corrected   => 2:0
			web 1- 2-               => 2:0
			web 2+                  => 1:0
			web 2-                  => down 1:0 2:0`,
		"a takeover presumes nothing about the other servers": `
			inherit
			service 0 fail_open="never" when_down="drain" 1 2 => down 1:0 2:0
			web 2+                                            => 1:0`,
		"in a takeover, each check counts once it has passed": `
			inherit 1 2
			service 0 checks=disk,web fail_open="never" when_down="remove" 1 2 =>
			web 1+ 2+               =>
			disk 1- 2-              =>
			web 1-                  => 1:0`,
		"a takeover ends for all checks when a server passes its own": `
			service 1 checks=new 7
			inherit 1
			service 0 fail_open="never" 1=disk 2 3*0=new => 2:0 3:0
			disk 1-                 => 2:0 3:0
			new 3+                  => 2:0
			web 2+                  => 1:0`,
		"a takeover moves before the log has a verdict": `
			inherit 1
			service 0 fail_open="never" when_down="remove" 1 2
			adopt                   => 2:0
			web 1- 2-               => 2:0`,
		"a takeover moves after a switchover": `
			inherit 1
			service 0 fail_open="never" when_down="remove" 1 2
			adopt 1:0               => 1:0
			web 1- 2-               => 1:0
			after 1m
			adopt                   =>`,
		"a takeover outlasts the agent": `
			service 0 fail_open="never" when_down="remove" 1 2
			resume
			adopt 2:0               => 2:0
			web 1- 2-               => 2:0
			web 1+                  => 2:0
			web 1-                  => down 1:0 2:0`,
		"a new server in a running service": `
			service 0 1 2
			web 1+ 2+
			service 0 1 2 3 4       => 3:0 4:0
			web 3+                  => 4:0
			web 4+                  =>`,
		"a new server when no other one is healthy": `
			service 0 1 2
			web 1- 2-               => down 1:0 2:0
			service 0 1 2 3         => 1:0 2:0
			web 3-                  => down 1:0 2:0 3:0`,
		"a new server when the last healthy one fails": `
			service 0 1
			web 1+
			service 0 1 2           => 2:0
			web 1-                  => 1:0
			web 1+                  =>
			web 2-                  => 2:0`,
		"a new service with a backup that answers first": `
			service 0 1 2 9b
			web 9+                  =>
			web 1-                  => 1:0
			service 0 1 2 3 9b      => 1:0 3:0`,
		"a new service with a backup without checks": `
			service 0 1 2 9b=       =>
			web 1-                  => 1:0
			service 0 1 2 3 9b=     => 1:0 3:0
			web 2- 3-               => down 1:0 2:0 3:0
			service 0 1 2 3 4 9b=   => down 1:0 2:0 3:0 4:0`,
		"a server with weight 0 is no healthy one": `
			service 0 1*0
			web 1+                  => down
			service 0 1*0 2         =>
			service 0 1*0 2*5 3     =>`,
		"the quorum": `
			service 0 quorum=3 hysteresis=1 1 2 3 4*2 9*7b =>
			web 1+ 2+ 3+ 4+ 9+      =>
			web 4-                  => 4:0
			web 3-                  => 3:0 4:0
			web 2-                  => down 2:0 3:0 4:0
			web 2+ 3+               => down 4:0
			web 4+                  =>
			drain 4                 =>
			drain 4 3               =>
			drain 4 3 2             => down
			drain 4                 => down
			drain                   =>`,
		"no share for a part of its weight loses the quorum": `
			service 0 quorum=2 1 2
			web 1+1 2+1             => 1:1 2:1`,
		"slow start": `
			service 0 slow=30s 1 2 3
			web 1+ 2+ 3+            =>
			web 1-                  => 1:0
			after 1m                => 1:0
			web 1+                  => 1:10
			after 2999ms            => 1:10
			after 1ms               => 1:19
			after 3s                => 1:28
			web 1+50                => 1:14
			web 1+                  => 1:28
			after 20999ms           => 1:82
			after 3s                => 1:91
			after 1ms               =>`,
		"two slow starts": `
			service 0 slow=30s 1 2 3
			web 1- 2- 3+            => 1:0 2:0
			web 1+                  => 1:10 2:0
			after 1s
			web 2+                  => 1:10 2:10
			after 2s                => 1:19 2:10
			after 1s                => 1:19 2:19`,
		"no slow start for backups": `
			service 0 slow=30s 1 2 8b 9b
			web 1+ 2+ 8+ 9-         => 9:0
			web 9+                  =>`,
		"no slow start for the first servers": `
			service 0 slow=30s
			service 0 slow=30s 1 2  =>
			web 1+ 2+               =>`,
		"slow start of a new server": `
			service 0 slow=30s 1 2
			web 1+ 2+
			service 0 slow=30s 1 2 3 => 3:0
			web 3+                  => 3:10
			service 0 1 2 3         =>`,
		"no slow start when the service is new": `
			service 0 slow=30s 1= 2 3 => 2:0 3:0
			web 2+                  => 3:0
			web 3+                  =>`,
		"no slow start when no other server is healthy": `
			service 0 slow=30s 1 2 3 9b
			web 1- 2- 3- 9+         => down 1:0 2:0 3:0
			web 1+                  => 2:0 3:0
			web 2+                  => 3:0
			after 30s
			web 3+                  => 3:10
			web 1- 2-               => 1:0 2:0`,
		"become active": `
			service 0 slow=30s 1 2 3 4
			web 1+ 2+ 3- 4+         => 3:0
			adopt 2:0 4:10          => 2:0 4:10
			web 3- 4+                => 2:0 3:0 4:10
			web 2+                  => 2:10 3:0 4:10
			web 3+                  => 2:10 3:10 4:10
			after 30s               =>`,
		"become active with stale failures": `
			service 0 1 2 3
			web 1- 2- 3-            => down 1:0 2:0 3:0
			adopt 3:0               => 3:0
			service 0 1*2 2 3       => 3:0
			web 1+                  => 3:0
			web 2-                  => 2:0 3:0`,
		"become active again, with a command": `
			service 0 checks=command 1 2
			command 1- 2+           => 1:0
			adopt                   =>
			command 1-              => 1:0`,
		"a slow start of a server that loses its checks": `
			service 0 slow=30s 1 2
			web 1+ 2-               => 2:0
			web 2+                  => 2:10
			service 0 slow=30s 1 2= =>`,
		"become active below the quorum": `
			service 0 quorum=2 hysteresis=1 1 2
			web 1+ 2+               =>
			adopt down              => down
			service 0 quorum=2 hysteresis=1 1 2 3 => down 3:0`,
		"a server and a service that are gone": `
			service 0 1 2
			service 1 1
			web 1- 2+               => 1:0
			service 0 2             =>
			service 0 1 2           => 1:0
			delete 0                =>
			service 0 1 2           => 1:0`,
	} {
		t.Run(name, func(t *testing.T) { runScript(t, lines) })
	}
}

// TestDefinitions covers mistakes in the definition of a check.
func TestDefinitions(t *testing.T) {
	for name, test := range map[string]struct{ lines, withheld string }{
		"has failed everywhere since it was changed": {`
			service 0 1 2 3
			web 1+ 2+ 3-            => 3:0
			define web=/typo        => 3:0
			web 1-                  => 3:0
			web 2- 3-               => 3:0
			after 1h                => 3:0`, "web 404 3/3"},
		"the server that fails is gone": {`
			service 0 1 2
			web 1+ 2+
			define web=/typo
			web 1-                  =>
			service 0 2             =>`, ""},
		"passes somewhere": {`
			service 0 1 2 3
			web 1+ 2+ 3-            => 3:0
			define web=/b           => 3:0
			web 1-                  => 3:0
			web 3+                  => 1:0
			web 2-                  => 1:0 2:0`, ""},
		"passes in another service": {`
			service 0 1 2
			service 1 3
			web 1+ 2+ 3+
			define web=/b
			web 1- 2-               =>
			web 3+                  => down 1:0 2:0`, ""},
		"corrected": {`
			service 0 1 2
			web 1+ 2+
			define web=/typo
			web 1- 2-               =>
			define web=/            =>
			web 1+                  =>
			web 2-                  => 2:0`, ""},
		"results of the former definition": {`
			service 0 1 2
			web 1+ 2+
			define web=/b
			former 1-               =>`, ""},
		"a new check in an old service": {`
			service 0 1 2
			web 1+ 2+
			service 0 checks=web,new 1 2 =>
			new 1- 2-               =>
			web 1-                  => 1:0
			web 1+                  =>
			new 1+                  => 2:0`, ""},
		"a new check that fails everywhere": {`
			service 0 checks= 1 2 3=
			service 0 checks=new 1 2 3= =>
			new 1-                  =>`, "new 404 1/2"},
		"a new check instead of another": {`
			service 0 1 2
			web 1- 2+               => 1:0
			service 0 checks=new 1 2 => 1:0
			new 1- 2-               => 1:0
			new 2+                  => 1:0
			new 1+                  =>`, ""},
		"a new server under a proven definition": {`
			service 0 1 2
			web 1+ 2+
			service 0 1 2 3         => 3:0
			web 3-                  => 3:0`, ""},
		"a new service with a new check": {`
			service 0 1
			web 1+
			service 0 checks=new 2 3 => 
			new 2-                  => 2:0
			new 3-                  => down 2:0 3:0`, ""},
		"the definitions of the first table": {`
			service 0 1 2
			web 1- 2-               => down 1:0 2:0
			adopt                   =>
			web 1- 2-               => down 1:0 2:0`, ""},
		"become active with a definition that has failed here": {`
			service 0 1 2
			web 1+ 2+
			define web=/typo
			web 1-                  =>
			adopt 2:0               => 2:0
			web 1- 2-               => 2:0`, "web 404 2/2"},
		"become active with a definition that has not run here": {`
			service 0 1 2
			web 1+ 2+
			define web=/b
			adopt                   =>
			web 1-                  => 1:0`, ""},
		"a check that was not used for a while": {`
			service 0 1
			web 1+
			service 0 checks= 1
			service 0 1             =>
			web 1-                  =>`, "web 404 1/1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := runScript(t, test.lines)
			var got []string
			for _, w := range s.judge.Withheld() {
				got = append(got, fmt.Sprintf("%s %s %d/%d", w.Check, w.Reason, w.Failing, w.Targets))
			}
			if strings.Join(got, " ") != test.withheld {
				t.Errorf("withheld: got %q, want %q", got, test.withheld)
			}
		})
	}
}

func runScript(t *testing.T, lines string) *script {
	t.Helper()
	s := newScript()
	for line := range strings.Lines(lines) {
		if line = strings.TrimSpace(line); line != "" {
			s.run(t, line)
		}
	}
	if n := s.judge.Stale(); n > 0 {
		t.Errorf("%d targets are left in memory", n)
	}
	return s
}

func TestSwitchoversAreNoFlapping(t *testing.T) {
	s := newScript()
	for _, step := range []struct {
		line string
		want int
	}{
		{`service 0 1 2`, 0},
		{`service 1 fail_open="never" when_down="remove" 3 4`, 2},
		{`service 0 fail_open="never" when_down="remove" 1 2`, 4},
		{`service 1 fail_open="never" 3 4`, 2},
		{`delete 0`, 0},
	} {
		s.run(t, step.line)
		if got := s.judge.Undamped(); len(got) != step.want {
			t.Errorf("%s: undamped are %v, want %d", step.line, got, step.want)
		}
	}
}
