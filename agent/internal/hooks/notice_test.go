package hooks

import (
	"log/slog"
	"strings"
	"testing"
)

func TestRemedyForMissingRights(t *testing.T) {
	for message, want := range map[string]bool{
		`exit status 2: "cannot create /var/run/state: Permission denied"`:     true,
		`exit status 2: "cannot create /var/run/state: Read-only file system"`: true,
		`exit status 1: "no such unit"`:                                        false,
		"hooks.fifos: /run/x: permission denied":                               false,
	} {
		var n notice
		n.set(slog.New(slog.DiscardHandler), message)
		if remedy := n.Load().Remedy; strings.Contains(remedy, "systemctl edit ipvs-ha-checker") != want {
			t.Errorf("%s: remedy %q", message, remedy)
		}
	}
}
