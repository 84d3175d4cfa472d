package events

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// newRun simulates an agent starting in dir. end makes it write everything and stop; an agent that is killed does
// not call it.
func newRun(t *testing.T, dir string) (e *Log, end func()) {
	t.Helper()
	e = &Log{node: "d1", log: slog.New(slog.DiscardHandler)}
	h := e.OpenFile(dir)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- h.Run(ctx) }()
	end = func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		ended <- nil
	}
	t.Cleanup(end)
	e.Add(api.Event{Kind: Started, Cause: e.StartCause()})
	return e, end
}

func kindsOf(list []api.Event) string {
	var all []string
	for _, e := range list {
		all = append(all, e.Kind)
	}
	return strings.Join(all, " ")
}

// awaitLine waits until the event file contains a line with these words.
func awaitLine(t *testing.T, dir, words string) []byte {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) { // between polls
		data, _ := os.ReadFile(filepath.Join(dir, fileName))
		if strings.Contains(string(data), words) && data[len(data)-1] == '\n' {
			return data
		}
		if time.Now().After(deadline) {
			t.Fatalf("no %q in %q", words, data)
		}
	}
}

func TestEventsOutliveTheAgent(t *testing.T) {
	dir := t.TempDir()
	e, _ := newRun(t, dir)
	e.Add(api.Event{Kind: Active, Cause: "x", Term: 7, From: "a", Steps: []api.Step{{Name: "b", MS: 3}}, TotalMS: 3})
	killed := awaitLine(t, dir, Active)

	other := t.TempDir() // as the killed agent leaves it
	if err := os.WriteFile(filepath.Join(other, fileName), killed, 0o600); err != nil {
		t.Fatal(err)
	}
	again, end := newRun(t, other)
	list := again.last(0, maxEvents)
	if kindsOf(list) != "started active started" || list[1].StepsText() != "a -> b 3 ms" || list[1].Term != 7 {
		t.Fatalf("%+v", list)
	}
	if !strings.Contains(list[2].Cause, "its previous run ended without a clean stop") {
		t.Errorf("after a kill: %s", list[2].Cause)
	}
	again.Add(api.Event{Kind: Stopping, Cause: "y"})
	again.Add(api.Event{Kind: Standby, Cause: "z"})
	end()
	third, _ := newRun(t, other)
	list = third.last(0, maxEvents)
	if kindsOf(list) != "started active started stopping standby started" || list[5].Cause != "the agent was started" {
		t.Errorf("after a stop: %s: %s", kindsOf(list), list[5].Cause)
	}
	seen := map[string]bool{}
	for i, e := range list {
		if seen[e.ID] || i > 0 && e.ID <= list[i-1].ID {
			t.Errorf("id %s after %s", e.ID, list[i-1].ID)
		}
		seen[e.ID] = true
	}
}

// TestDamagedHistory: readable events are kept, and the agent starts regardless of the file's contents.
func TestDamagedHistory(t *testing.T) {
	const whole = `{"id":"d1-17","time":"2026-11-25T16:09:05.32Z","node":"d1","kind":"active","cause":"x"}` + "\n"
	for name, c := range map[string]struct{ file, want string }{
		"empty":             {"", "started"},
		"truncated":         {whole + whole[:40], "active started"},
		"damaged inside":    {whole + strings.Replace(whole, `"kind"`, "\x00\x00ind\"", 1) + whole, "active active started"},
		"noise":             {strings.Repeat("\x00\xff\n{", 1<<15), "started"},
		"other JSON":        {"{}\nnull\n[]\n7\n", "started"},
		"one line too long": {strings.Repeat("x", 5<<20), "started"},
		"much too large":    {strings.Repeat("x\n", 2<<20) + whole, "active started"},
		"id out of range":   {strings.Replace(whole, "17", "9223372036854775807", 1), "active started"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, fileName), []byte(c.file), 0o600); err != nil {
				t.Fatal(err)
			}
			e, end := newRun(t, dir)
			if got := kindsOf(e.last(0, maxEvents)); got != c.want {
				t.Errorf("%s, want %s", got, c.want)
			}
			end()
			list, damaged, _, err := readLines(filepath.Join(dir, fileName), 2*maxEventBytes, isEvent)
			if kindsOf(list) != c.want || damaged > 0 || err != nil {
				t.Errorf("on disk: %s, %d damaged, %v", kindsOf(list), damaged, err)
			}
		})
	}
	t.Run("a directory in its place", func(t *testing.T) {
		dir := t.TempDir()
		if err := os.Mkdir(filepath.Join(dir, fileName), 0o700); err != nil {
			t.Fatal(err)
		}
		if e, _ := newRun(t, dir); kindsOf(e.last(0, 9)) != "started" {
			t.Errorf("%+v", e.last(0, 9))
		}
	})
}

// TestNobodyWaitsForTheHistory: a write that hangs holds up neither events nor shutdown.
func TestNobodyWaitsForTheHistory(t *testing.T) {
	dir := t.TempDir()
	pipe := filepath.Join(dir, fileName+".new")
	if err := unix.Mkfifo(pipe, 0o600); err != nil { // opening it blocks until there is a reader
		t.Fatal(err)
	}
	e, end := newRun(t, dir)
	for range 3 * maxEvents {
		e.Add(api.Event{Kind: Active, Cause: "x"})
	}
	if n := len(e.last(0, 2*maxEvents)); n != maxEvents {
		t.Errorf("%d events", n)
	}
	began := time.Now()
	end()
	if took := time.Since(began); took > 5*lastWrite {
		t.Errorf("the end took %s", took)
	}
	reader, err := os.OpenFile(pipe, os.O_RDONLY|unix.O_NONBLOCK, 0) // the writer ends with an error
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(pipe); err != nil && !os.IsNotExist(err) { // the writer may have been first
		t.Error(err)
	}
	reader.Close()
}

// TestHistoryIsBounded checks that the history is bounded on disk and in memory, and keeps the newest events.
func TestHistoryIsBounded(t *testing.T) {
	dir := t.TempDir()
	e := &Log{node: "d1", log: slog.New(slog.DiscardHandler)}
	h := e.OpenFile(dir)
	for i := range 5 * maxEvents {
		e.Add(api.Event{Kind: "x", Cause: strings.Repeat("ä", maxCause)})
		if i%100 == 0 {
			if err := h.add(); err != nil {
				t.Fatal(err)
			}
		}
		if i%500 == 0 {
			if err := h.settle(); err != nil {
				t.Fatal(err)
			}
		}
	}
	e.Add(api.Event{Kind: "last", Cause: "y"})
	if err := h.add(); err != nil {
		t.Fatal(err)
	}
	if err := h.settle(); err != nil {
		t.Fatal(err)
	}
	h.file.Close()
	info, err := os.Stat(h.path)
	if err != nil || info.Size() > 2*maxEventBytes || e.size > maxEventBytes {
		t.Errorf("%d bytes on disk, %d in memory, %v", info.Size(), e.size, err)
	}
	list, damaged, _, err := readLines(h.path, 2*maxEventBytes, isEvent)
	if err != nil || damaged > 0 || len(list) < len(e.list) || list[len(list)-1].Kind != "last" {
		t.Errorf("%d events on disk, %d damaged, %v; %d in memory", len(list), damaged, err, len(e.list))
	}
}
