package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// A helpGroup is a section of the list of commands in ipvs-ha --help.
type helpGroup struct {
	title    string
	commands []string // in the order shown
}

// helpGroups lists every command that is not hidden.
var helpGroups = []helpGroup{
	{"Everyday commands", []string{"status", "service", "destination", "vip", "health", "apply", "history", "rollback", "transfer", "drain", "undrain", "doctor"}},
	{"Getting started", []string{"setup", "import"}},
	{"Work with the table", []string{"get", "edit", "validate", "plan", "confirm", "ipvsadm"}},
	{"Monitor and troubleshoot", []string{"top", "outages", "events", "ui", "why", "check", "forget"}},
	{"Manage the nodes", []string{"members", "prefer", "hooks", "timing", "reconcile", "backup", "restore", "recover"}},
	{"Remote access", []string{"login", "logout", "cluster", "token"}},
	{"Run on a node", []string{"agent", "reload", "checker", "turn", "release"}},
	{"Other commands", []string{"version", "schema", "man", "completion", "help"}},
}

func init() {
	cobra.EnableCommandSorting = false // the most used commands come first
	cobra.AddTemplateFunc("plainSwitches", plainSwitches)
}

// plainSwitches blanks the values that pflag prints after each boolean flag, which make it look as if it needed one.
func plainSwitches(usages string) string {
	const values = "[=true|false]"
	return strings.ReplaceAll(usages, values, strings.Repeat(" ", len(values)))
}

// groupCommands arranges the subcommands of root as helpGroups says.
func groupCommands(root *cobra.Command) {
	for _, g := range helpGroups {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title + ":"})
		for _, name := range g.commands {
			if i := slices.IndexFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == name }); i >= 0 {
				c := root.Commands()[i]
				c.GroupID = g.title
				root.RemoveCommand(c)
				root.AddCommand(c)
			}
		}
	}
	inheritExamples(root)
	// Cobra adds these two itself.
	last := helpGroups[len(helpGroups)-1].title
	root.SetCompletionCommandGroupID(last)
	root.SetHelpCommandGroupID(last)
	// The first help has its examples last, so that the everyday commands fit on the first screen.
	usage := strings.Replace(root.UsageTemplate(), "{{if .HasExample}}", "{{if and .HasExample .HasParent}}", 1)
	usage = strings.ReplaceAll(usage, ".FlagUsages |", ".FlagUsages | plainSwitches |")
	root.SetUsageTemplate(usage + "{{if not .HasParent}}\nExamples:\n{{.Example}}\n\n" + exitStatuses + "\n{{end}}")
}

// inheritExamples gives each subcommand of c that has no examples the first example of each of its own subcommands.
func inheritExamples(c *cobra.Command) {
	for _, group := range c.Commands() {
		var lines []string
		for _, sub := range group.Commands() {
			first, _, _ := strings.Cut(sub.Example, "\n")
			lines = append(lines, first)
		}
		group.Example = cmp.Or(group.Example, strings.Join(lines, "\n"))
	}
}

const exitStatuses = `Exit status:
  0  success
  1  refused or failed; status --check: something needs attention
  2  invalid command line
  3  outcome unknown: check with get before you repeat the command
  4  committed, but not yet in effect on every director
  7  plan --exit-code: there are changes to apply`
