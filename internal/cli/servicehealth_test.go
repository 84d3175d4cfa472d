package cli

import (
	"strings"
	"testing"
)

func TestServiceFlagsForFailedServers(t *testing.T) {
	c := newCLI(t)
	const web = "tcp://10.9.0.100:80"
	for _, step := range []struct{ args, health string }{
		{"add " + web + " --checks tcp --remove-after 30s", "health: {remove_after: 30s}"},
		{"set " + web + " --when-down Drain", "health: {when_down: drain, remove_after: 30s}"},
		{"set " + web + " --remove-after off", "health: {when_down: drain}"},
		{"set " + web + " --when-down auto --remove-after 5min", "health: {remove_after: 5m}"},
	} {
		c.must("", strings.Fields("service "+step.args)...)
		if table := c.must("", "get"); !strings.Contains(table, step.health) {
			t.Errorf("%s: the table lacks %q:\n%s", step.args, step.health, table)
		}
	}
}
