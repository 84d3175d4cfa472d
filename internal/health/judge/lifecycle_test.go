package judge_test

import (
	"testing"
	"time"
)

func TestEveryWayInRamps(t *testing.T) {
	for name, lines := range map[string]string{
		"undrain": `
			drain 3                   => 3:10
			after 1h                  => 3:10
			drain                     => 3:10
			after 15s                 => 3:55
			after 15s                 =>`,
		"a weight": `
			service 0 slow=30s 1 2 3*0 => 3:10
			after 1h
			service 0 slow=30s 1 2 3  => 3:10
			after 3s                  => 3:19`,
		"a backup is promoted": `
			service 0 slow=30s 1 2 3b =>
			service 0 slow=30s 1 2 3  => 3:10`,
		"a restart within the drain": `
			drain 3
			web 3-                    => 3:0
			web 3+                    => 3:10
			after 20s                 => 3:10
			drain
			after 15s                 => 3:55`,
		"except after a drain of all": `
			drain 1 2 3
			drain 1 2                 => 1:10 2:10
			drain 1                   => 1:10
			after 30s
			drain                     => 1:10`,
		"a return within delete_delay": `
			service 0 slow=30s delay=300 1 2   => 3:10
			after 1m
			service 0 slow=30s delay=300 1 2 3 => 3:10
			after 30s                          =>`,
		"except as the successor of all": `
			service 0 slow=30s delay=300 4     => 1:10 2:10 3:10`,
		"a move during the ramp": `
			adopt 3:55                => 3:55
			web 1+ 2+                 => 3:55
			web 3+                    => 3:55
			after 3s                  => 3:64
			after 12s                 =>`,
		"a move during the drain": `
			drain 3
			adopt 3:10                => 3:10
			drain                     => 3:10
			web 3+                    => 3:10
			after 3s                  => 3:19`,
		"a move from a director that did not hold the share": `
			drain 3
			adopt                     => 3:10
			drain                     => 3:10
			web 3+                    => 3:10`,
		"the share of a command is no ramp": `
			adopt 3:50                => 3:50
			web 3+50                  => 3:50
			web 3+                    =>`,
	} {
		t.Run(name, func(t *testing.T) { runScript(t, "service 0 slow=30s 1 2 3\nweb 1+ 2+ 3+ =>\n"+lines) })
	}
}

func TestDeadServers(t *testing.T) {
	const drained = `
		service 0 fail_open="never" when_down="remove" 1 2
		web 1+ 2+
		drain 2
		after 1h =>
		web 2-   => 2:0
	`
	for name, lines := range map[string]string{
		"after 30 s": `
			after 29s    => 2:0
			after 1s     => 2:dead
			web 2+       =>
			web 2-       => 2:0`,
		"only while it is drained": `
			drain
			after 1h     => 2:0`,
		"within delete_delay": `
			drain
			service 0 fail_open="never" when_down="remove" delay=300 1
			after 30s    => 2:dead`,
		"not where TCP may finish": `
			service 0 when_down="remove" 1 2
			after 1h     => 2:0`,
		"a move keeps the verdict": `
			adopt 2:dead => 2:dead`,
		"a standby's slow probes do not count": `
			after 29s
			adopt 2:0
			after 29s    => 2:0
			after 1s     => 2:dead`,
		"no result is no failure": `
			service 0 fail_open="never" when_down="remove" 1 3*0
			after 1h     => 3:0`,
	} {
		t.Run(name, func(t *testing.T) { runScript(t, drained+lines) })
	}
	if s := runScript(t, drained); s.judge.Next().Sub(s.now) != 30*time.Second {
		t.Errorf("the judge wants its next call after %s", s.judge.Next().Sub(s.now))
	}
}
