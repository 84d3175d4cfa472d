package command

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestRestartKeepsTheCommandsInEffect(t *testing.T) {
	const spelled, edited = `["/bin/true","a"]`, `["/bin/true","b"]`
	dir, yes, no := t.TempDir(), []string{"/bin/true"}, []string{"/bin/false"}
	socket, path := filepath.Join(dir, "checker.sock"), filepath.Join(dir, "memory")
	inEffect := map[string][]string{spelled: {"/bin/true", "a"}, "same": yes, "changed": yes, "gone": yes}
	file := map[string][]string{edited: {"/bin/true", "b"}, "same": yes, "changed": no}
	c, stop := NewClient(socket, errNoResult), func() {}
	defer func() { stop() }()
	restart := func(commands map[string][]string) {
		stop()
		checker := NewChecker(commands, slog.New(slog.DiscardHandler))
		checker.Load = func() (Definition, error) { return Definition{Commands: commands}, nil }
		former, _ := ReadMemory(path, "config.yaml")
		checker.Memory = Memory{Path: path, Config: "config.yaml", Former: former.Former}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- checker.Run(ctx, socket) }()
		stop = func() { cancel(); <-done }
		for deadline := time.Now().Add(time.Minute); c.Tell(ctx, "same", nil, nil) != nil; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("no checker")
			}
		}
	}
	// runs compares the results: + passes, - fails, and ? is unknown.
	runs := func(when, want string) {
		t.Helper()
		var got strings.Builder
		for _, name := range []string{spelled, edited, "changed", "gone", "own"} {
			switch err := c.Tell(t.Context(), name, nil, nil); {
			case err == nil:
				got.WriteString("+")
			case errors.Is(err, errNoResult):
				got.WriteString("?")
			default:
				got.WriteString("-")
			}
		}
		if got.String() != want {
			t.Errorf("%s: %s, want %s", when, &got, want)
		}
	}
	confirm := func(commands map[string][]string, lacks int) {
		t.Helper()
		if got, err := c.Confirm(t.Context(), commands); err != nil || got != (Confirmation{Lacks: lacks, Remembers: true}) {
			t.Errorf("%+v, %v, want it to lack %d", got, err, lacks)
		}
	}

	restart(inEffect)
	restart(file)
	restart(file)
	runs("before the agent has spoken", "++???")
	confirm(inEffect, 0)
	runs("after that", "++++?")
	confirm(map[string][]string{"own": yes, "changed": {"/bin/true", "own"}}, 2)
	runs("after the agent has tried to define commands", "++++?")

	restart(file) // the agent has reloaded in the meantime
	confirm(file, 0)
	runs("with the new settings", "?+-??")

	restart(inEffect)
	confirm(inEffect, 0)
	if err := os.Chmod(path, 0o666); err != nil {
		t.Fatal(err)
	}
	restart(file)
	confirm(inEffect, 3)
	runs("with a memory that others can write", "?+-??")

	if _, err := ReadMemory(path, "other.yaml"); err == nil {
		t.Error("the memory serves another configuration")
	}
	fixed, _ := newClient(t)
	if got, err := fixed.Confirm(t.Context(), file); err != nil || got.Remembers {
		t.Errorf("a checker without a file: %+v, %v", got, err)
	}
}
