package session

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// CompletedAs is the key of a command's annotation that names one placeholder by which the shell completes all
// of its arguments.
const CompletedAs = "completed as"

// NamedArgs checks that the arguments match the names in the command's usage line, of which
// those in brackets are optional. The last may repeat if it has "...".
func NamedArgs(cmd *cobra.Command, args []string) error {
	names := strings.Fields(cmd.Use)[1:]
	required := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return strings.HasPrefix(name, "[") })
	switch usage := strings.TrimSuffix(cmd.CommandPath(), cmd.Name()) + cmd.Use; {
	case len(args) > len(names) && !strings.Contains(cmd.Use, "..."):
		return fmt.Errorf("unexpected argument %q; usage: %s", args[len(names)], usage)
	case len(args) < len(required):
		return fmt.Errorf("%s is missing; usage: %s", strings.TrimSuffix(required[len(args)], "..."), usage)
	}
	return nil
}

// RequireSubcommand is the RunE of a command that only groups subcommands.
func RequireSubcommand(cmd *cobra.Command, _ []string) error {
	if !cmd.HasParent() {
		return Usagef("missing subcommand, such as setup, status or apply")
	}
	var names []string
	for _, sub := range cmd.Commands() {
		names = append(names, sub.Name())
	}
	return Usagef("%smissing subcommand: %s", CommandPath(cmd), anyOf(names))
}

// CommandPath returns the path of cmd without the program name, as the start of an error
// message: "service add: ".
func CommandPath(cmd *cobra.Command) string {
	_, path, sub := strings.Cut(cmd.CommandPath(), " ")
	if !sub {
		return ""
	}
	return path + ": "
}
