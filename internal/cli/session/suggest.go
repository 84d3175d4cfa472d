package session

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// likelyWords has, by the name of a command or subcommand, the words that other programs use for its job.
var likelyWords = map[string][]string{
	"transfer":    {"failover", "switchover", "takeover", "switch", "move", "promote"},
	"prefer":      {"failback", "priority", "preempt"},
	"drain":       {"maintenance", "disable", "cordon", "standby"},
	"undrain":     {"enable", "uncordon", "resume"},
	"destination": {"servers", "backend", "backends", "real-server", "realserver", "rs"},
	"members":     {"node", "nodes", "peer", "peers", "directors"},
	"setup":       {"init", "install", "join", "bootstrap"},
	"status":      {"show", "info", "sync"},
	"events":      {"log", "logs"},
	"rollback":    {"undo", "revert"},
	"plan":        {"diff", "dry-run"},
	"get":         {"list", "dump", "export"},
	"ui":          {"web", "dashboard"},
	"list":        {"ls"},
	"add":         {"create", "new"},
	"set":         {"edit", "update", "change", "modify"},
	"delete":      {"remove", "rm"},
	"remove":      {"delete", "rm"},
}

// Suggestion returns the subcommands that the first argument probably means, or else those whose names resemble it.
func Suggestion(cmd *cobra.Command, args []string) string {
	if len(args) == 0 {
		return ""
	}
	cmd.SuggestionsMinimumDistance = 2 // edit distance
	names := slices.DeleteFunc(cmd.SuggestionsFor(args[0]), func(name string) bool { return areOpposites(name, args[0]) })
	for _, sub := range cmd.Commands() {
		if slices.Contains(likelyWords[sub.Name()], strings.ToLower(args[0])) {
			names = []string{sub.Name()}
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "; did you mean " + strings.Join(names, " or ") + "?"
}

// areOpposites reports whether one command or flag negates the other, as undrain and drain do. They are spelt almost alike.
func areOpposites(a, b string) bool {
	a, b = strings.ToLower(strings.TrimLeft(a, "-")), strings.ToLower(strings.TrimLeft(b, "-"))
	return slices.ContainsFunc([]string{"un", "no", "de"}, func(not string) bool { return a == not+b || b == not+a })
}
