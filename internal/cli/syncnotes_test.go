package cli

import (
	"strings"
	"testing"
)

// TestStatusSyncNotes: a guess is not called all, the slow reader is named, and only a copy that is unlike fails the check.
func TestStatusSyncNotes(t *testing.T) {
	c := newCLI(t)
	c.agent.status = synced()
	n := c.agent.status.Nodes
	n[0].Connections.Reader, n[0].Connections.ReaderProblem = "proc", "it has no BTF"
	n[1].Connections.Reader, n[1].Connections.Guessed, n[2].Connections.Unlike = "bpf", 3, 1
	out := c.must("", "status", "sync")
	for _, want := range []string{
		"50001 (3 guessed), 1.2 s ago", "50001 (1 unlike), 1 min ago", " proc ", " bpf ",
		"note: d1: it has no BTF", "note: d2: the service", "attention: d3: its kernel cannot",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	if strings.Contains(out, "all") {
		t.Errorf("says all:\n%s", out)
	}

	out, _, code := c.run("", "status", "sync", "--check")
	if code != exitFailed || strings.Count(out, "\n") != 1 || !strings.Contains(out, "d3: its kernel cannot") {
		t.Errorf("an unlike copy: exit status %d:\n%s", code, out)
	}
	n[2].Connections.Outdated = 1
	c.must("", "status", "sync", "--check")
}

func TestOutdatedTemplatesHaveTheirOwnCause(t *testing.T) {
	c := newCLI(t)
	c.agent.status = synced()
	standby := c.agent.status.Nodes[1].Connections
	standby.Unlike, standby.Outdated = 4, 4
	out := c.must("", "status", "sync")
	if !strings.Contains(out, "(4 outdated)") || !strings.Contains(out, "note: d2: it would send some persistent") || strings.Contains(out, "change of forward") {
		t.Error(out)
	}
}
