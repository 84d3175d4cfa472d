package command

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestReload(t *testing.T) {
	path, yes, no := filepath.Join(t.TempDir(), "checker.sock"), []string{"/bin/true"}, []string{"/bin/false"}
	c, next := NewClient(path, errNoResult), map[string][]string{"new": yes, "changed": no}
	if err := c.Extend(t.Context(), next); err != nil {
		t.Errorf("without a checker: %v", err)
	}
	checker := NewChecker(map[string][]string{"old": yes, "kept": yes, "changed": yes}, slog.New(slog.DiscardHandler))
	checker.Load = func() (Definition, error) { return Definition{Commands: next}, nil }
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- checker.Run(ctx, path) }()
	defer func() { cancel(); <-done }()
	for deadline := time.Now().Add(time.Minute); c.Tell(ctx, "old", nil, nil) != nil; time.Sleep(time.Millisecond) {
		if _, err := os.Stat(path); time.Now().After(deadline) {
			t.Fatal("no checker: ", err)
		}
	}
	passing := func(err error, says, want string) {
		t.Helper()
		var got []string
		for _, name := range []string{"old", "kept", "changed", "new", "own"} {
			if c.Tell(ctx, name, nil, nil) == nil {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != want || (err == nil) != (says == "") || err != nil && !strings.Contains(err.Error(), says) {
			t.Errorf("%q pass, want %q; error %v, want %q", got, want, err, says)
		}
	}
	passing(c.Replace(ctx, map[string][]string{"own": yes}, nil), "same --config", "old kept changed")
	passing(c.Extend(ctx, next), "", "old kept changed new")
	passing(c.Replace(ctx, next, []string{"kept", "own"}), "", "kept new")

	fixed, _ := newClient(t)
	if err := fixed.Extend(ctx, next); err == nil || !strings.Contains(err.Error(), "the checker cannot reload") {
		t.Errorf("a checker that cannot reload: %v", err)
	}
}
