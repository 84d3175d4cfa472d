package cli

import (
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
)

func TestCompatFactsOfCommands(t *testing.T) {
	t.Setenv("IPVS_HA_API", "") // the default of a flag
	root := newRoot("")
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	root.InitDefaultVersionFlag()
	facts := compat.Facts{}
	commandFacts(facts, root.Name(), root)
	facts.Check(t, "commands.txt")
}

func commandFacts(facts compat.Facts, path string, c *cobra.Command) {
	for n := range 4 {
		if c.ValidateArgs(make([]string, n)) == nil {
			facts.Add("%s: takes %d arguments", path, n)
		}
	}
	flag := func(f *pflag.Flag) {
		facts.Add("%s --%s: %s, default %q", path, f.Name, f.Value.Type(), f.Value)
		if f.Shorthand != "" {
			facts.Add("%s --%s: also -%s", path, f.Name, f.Shorthand)
		}
		if v, ok := f.Value.(*session.Choice); ok {
			for _, word := range v.Words {
				facts.Add("%s --%s=%s", path, f.Name, word)
			}
		}
	}
	c.LocalFlags().VisitAll(flag)
	c.InheritedFlags().VisitAll(flag)
	for _, sub := range c.Commands() {
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			commandFacts(facts, path+" "+name, sub)
		}
	}
}
