package command

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"
)

func TestRemedy(t *testing.T) {
	for _, limited := range []bool{true, false} {
		c, _ := newClient(t, func(c *Checker) { c.limited = limited })
		for i, step := range []struct {
			name, hook, script string
			advised            bool
		}{
			{"undefined", "standby", "", false},
			{"gone", "standby", "", true},
			{"sh", "standby", "exit 1", true},
			{"sh", "standby", "exit 0", false},
			{"sh", "standby", "exit 1", false},
			{"sh", "standby", "echo starting; echo x: Permission denied; exit 1", true},
			{"sh", "standby", "echo x: Read-only file system; exit 1", true},
			{"sh", "active", "exit 1", true},
		} {
			remedy := Remedy(c.Tell(t.Context(), step.name, []string{step.script}, []string{"IPVS_HA_STATE=" + step.hook}))
			if strings.Contains(remedy, "ipvs-ha checker privileges root") != (step.advised && limited) {
				t.Errorf("limited: %t, step %d: remedy %q", limited, i, remedy)
			}
		}
	}
}

func TestOutputAfterTimeout(t *testing.T) {
	c, _ := newClient(t, func(c *Checker) {
		c.limited, c.commands["slow"] = true, []string{"/bin/sh", "-c", `echo; echo "asking with $0"; sleep 1000`, "hunter2secret"}
	})
	var got string
	for limit := 50 * time.Millisecond; limit < 30*time.Second; limit *= 2 { // until the script gets that far
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		_, err := c.Run(ctx, "slow", nil, server)
		cancel()
		if got = WithOutput("late", err); got == "late" {
			continue
		}
		if !errors.Is(err, context.DeadlineExceeded) || Remedy(err) == "" {
			t.Errorf("%v is no timeout with a remedy", err)
		}
		break
	}
	if want := `late: "asking with ***"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOlderAgentGetsOneOutcome(t *testing.T) {
	c, _ := newClient(t)
	response, err := c.post(t.Context(), "run", request{Run: "sh", Args: []string{"echo no; exit 3"}})
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	var end outcome
	if err = errors.Join(err, json.Unmarshal(text, &end)); err != nil || end.Status != 3 {
		t.Errorf("%s: %v", text, err)
	}
}

func TestDaemonDetachesAfterItsScriptHasEnded(t *testing.T) {
	mark := t.TempDir() + "/mark"
	p, err := start([]string{"/bin/sh", "-c", `(sleep 0.3; : >"$0"; exec setsid true) >/dev/null 2>&1 &`, mark}, request{}.environment())
	if err != nil {
		t.Fatal(err)
	}
	p.detach = time.Minute
	end := p.wait(t.Context())
	if _, err := os.Stat(mark); err != nil {
		t.Errorf("the script's child got no time: %+v", end)
	}
}
