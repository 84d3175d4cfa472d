package command

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/iotest"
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
	const script = `(sleep 0.3; : >"$0"; exec setsid true) >/dev/null 2>&1 &`
	c, _ := newClient(t, func(c *Checker) { c.detach = time.Minute })
	mark := t.TempDir() + "/mark"
	if err := c.Tell(t.Context(), "sh", []string{script, mark}, nil); err != nil || os.Remove(mark) != nil {
		t.Errorf("the script's child got no time: %v", err)
	}

	body, _ := json.Marshal(Will{Names: []string{"sh"}, Args: []string{script, mark}, Timeout: time.Minute})
	killed := io.MultiReader(bytes.NewReader(body), iotest.ErrReader(io.ErrUnexpectedEOF))
	checker := NewChecker(map[string][]string{"sh": {"/bin/sh", "-c"}}, slog.New(slog.DiscardHandler))
	checker.detach = time.Minute
	checker.keepWill(t.Context(), httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/will", killed))
	if os.Remove(mark) != nil {
		t.Error("the child of a will got no time")
	}
}
