package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiserver"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/report"
)

// chronicle is an agent with events.
type chronicle struct {
	api.Agent
	mu     sync.Mutex
	events []api.Event
}

func (c *chronicle) add(number int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, api.Event{ID: fmt.Sprintf("d1-%d", number), Time: time.Unix(int64(number), 0).UTC(), Node: "d1", Kind: "active", Cause: "x"})
}

func (c *chronicle) Events(_ context.Context, q api.EventQuery) (answer api.Events, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.events {
		if api.EventNumber(e.ID) > q.Since.Of("d1") {
			answer.Events = append(answer.Events, e)
		}
	}
	return answer, nil
}

func (c *chronicle) Status(context.Context) (api.Status, error) { return api.Status{}, nil }

// serve runs the API of c at path. stop ends it.
func (c *chronicle) serve(t *testing.T, path string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	server, ended := apiserver.NewServer(c, nil), make(chan error, 1)
	go func() { ended <- server.Run(ctx, path) }()
	<-server.Listening()
	return func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// background runs a command until stop. lines has its standard output.
func background(t *testing.T, args ...string) (lines *bufio.Scanner, stop func() (code int)) {
	ctx, cancel := context.WithCancel(t.Context())
	out, in := io.Pipe()
	ended := make(chan int, 1)
	go func() {
		ended <- run(ctx, unlinked, args, strings.NewReader(""), in, io.Discard)
		in.Close()
	}()
	return bufio.NewScanner(out), func() int { cancel(); out.Close(); return <-ended }
}

// TestFollowMissesNoEvent restarts the agent while a command follows its events.
func TestFollowMissesNoEvent(t *testing.T) {
	report.ReconnectPause = time.Millisecond
	path, agent := filepath.Join(t.TempDir(), "s"), &chronicle{}
	agent.add(1)
	agent.add(2)
	end := agent.serve(t, path)
	lines, stop := background(t, "events", "--follow", "--api", "unix://"+path)
	for number := 1; number <= 5; number++ {
		if number == 3 {
			end()
			agent.add(3)
			end = agent.serve(t, path)
		}
		if number == 4 {
			agent.add(4)
			agent.add(5)
		}
		want := fmt.Sprintf("1970-01-01T00:00:0%d.000Z  d1  active  x", number)
		if !lines.Scan() || lines.Text() != want {
			t.Fatalf("%q, want %q", lines.Text(), want)
		}
	}
	if code := stop(); code != exitOK {
		t.Errorf("exit status %d after an interrupt", code)
	}
	lines, stop = background(t, "events", "-f", "--since", "d1-4", "-o", "json", "--api", "unix://"+path)
	if !lines.Scan() || !strings.HasPrefix(lines.Text(), `{"id":"d1-5",`) {
		t.Errorf("since d1-4: %q", lines.Text())
	}
	stop()
	lines, stop = background(t, "events", "-f", "--since", "1970-01-01 01:00 +01:00", "--api", "unix://"+path)
	if !lines.Scan() || !strings.HasPrefix(lines.Text(), "1970-01-01T01:00:02.000+01:00 ") {
		t.Errorf("in another zone: %q", lines.Text())
	}
	stop()
	end()
}
