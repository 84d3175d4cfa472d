package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/clitest"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// TestReadingCommandsPrintEachFormat checks that JSON and YAML have the same content.
func TestReadingCommandsPrintEachFormat(t *testing.T) {
	c := newCLI(t)
	c.must(smallTable, "apply", "-f", "-")
	c.agent.status = degraded
	c.agent.history = []api.Revision{{Revision: 1, Message: "yes: \x7f 007"}}
	for _, args := range []string{"status", "health", "events", "members", "history", "history 1", "destination drained", "check tcp 10.9.0.21:80", "get", "service set web -s rr"} {
		var fromJSON, fromYAML any
		asJSON, asYAML := c.must("", strings.Fields(args+" -o json")...), c.must("", strings.Fields(args+" -o yaml")...)
		if err := json.Unmarshal([]byte(asJSON), &fromJSON); err != nil {
			t.Errorf("%s: %v", args, err)
		}
		if err := yaml.Unmarshal([]byte(asYAML), &fromYAML); err != nil || strings.HasPrefix(asYAML, "{") {
			t.Errorf("%s -o yaml: %v\n%s", args, err, asYAML)
		}
		if args == "get" || strings.HasPrefix(args, "service") { // its YAML is shorter; the second write changes nothing
			continue
		}
		again, err := json.Marshal(fromYAML)
		if err != nil {
			t.Fatal(err)
		}
		want, _ := json.Marshal(fromJSON)
		c.want(args, string(want), string(again))
	}
	c.want("status -o name", "d1\nd2\n", c.must("", "status", "-o", "name"))
	c.want("members -o name", "d1\nw\n", c.must("", "members", "-o", "name"))
}

// interrupter ends a command after a few lines of output.
type interrupter struct {
	bytes.Buffer
	after     int
	interrupt context.CancelFunc
}

func (i *interrupter) Write(p []byte) (int, error) {
	n, err := i.Buffer.Write(p)
	if bytes.Count(i.Bytes(), []byte("\n")) >= i.after {
		i.interrupt()
	}
	return n, err
}

func TestWatch(t *testing.T) {
	session.WatchInterval = time.Millisecond
	t.Cleanup(func() { session.WatchInterval = 2 * time.Second })
	c := newCLI(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c.agent.status = clitest.AllWell
	out, errOut := interrupter{after: 6, interrupt: cancel}, bytes.Buffer{}
	if code := run(ctx, unlinked, []string{"status", "--watch", "-o", "name"}, strings.NewReader(""), &out, &errOut); code != exitOK || errOut.Len() > 0 {
		t.Errorf("exit %d, %s", code, errOut.String())
	}
	c.want("status --watch", strings.Repeat("d1\ndirector2.example\nw\n", 2), out.String())
	c = newCLI(t) // the first agent may still be answering the interrupted command
	c.agent.err = api.NewProblem(api.NoLeader, "no leader")
	if _, _, code := c.run("", "members", "--watch"); code != exitFailed {
		t.Errorf("exit %d if the first request fails, want %d", code, exitFailed)
	}
}

func TestColors(t *testing.T) {
	c := newCLI(t)
	c.agent.status = degraded
	const red, green, yellow, plain = "\x1b[31m", "\x1b[32m", "\x1b[33m", "\x1b[0m"
	out := c.must("", "status", "--color", "always")
	for _, want := range []string{"\n" + yellow + "attention:" + plain, green + "  active" + plain, red + "  unreachable" + plain} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	c.must(smallTable, "apply", "-f", "-")
	if out := c.must("services: []\n", "plan", "-f", "-", "--color=always"); !strings.HasPrefix(out, red+"-  - service: tcp://10.9.0.100:80"+plain+"\n") {
		t.Errorf("plan:\n%s", out)
	}
	if out := c.must("", "status"); strings.Contains(out, "\x1b") {
		t.Errorf("colors without a terminal:\n%s", out)
	}
}
