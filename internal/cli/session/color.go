package session

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// Terminal escape sequences.
const (
	red, green, yellow = "\x1b[31m", "\x1b[32m", "\x1b[33m"
	plain              = "\x1b[0m"
)

// colors lists the colored parts of the output: lines of a plan, faults, and states in a table, which
// have two spaces before them.
var colors = []struct {
	color string
	parts lazy.Regexp
}{
	{red, lazy.MustCompile(`(?m)^-.*$|NOBODY SERVES|TWO OWNERS|OUTAGE|a check fails on every[a-z ]*|  (nobody|outage|check fails|failing|down|unreachable|not serving|withdrawn)\b`)},
	{green, lazy.MustCompile(`(?m)^\+.*$|  (active|owner|anycast|up|serving|served)\b`)},
	{yellow, lazy.MustCompile(`(?m)^attention:`)},
}

// colored reports whether the output of cmd is colored.
func (o *Options) colored(cmd *cobra.Command) bool {
	return o.Color == "always" || o.Color == "auto" && os.Getenv("NO_COLOR") == "" && IsTerminal(cmd.OutOrStdout())
}

// Paint escapes text, which may hold names from files, and adds the colors if the output of cmd is colored.
func (o *Options) Paint(cmd *cobra.Command, text string) string {
	if text = source.EscapeLines(text); !o.colored(cmd) {
		return text
	}
	for _, c := range colors {
		text = c.parts().ReplaceAllString(text, c.color+"$0"+plain)
	}
	return text
}
