package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// selectors are the flags whose repetition can only mean "both".
var selectors = []string{"service", "join", "others", "peer"}

// checkRepeated reports the flags in args whose value a later one replaces. For most flags that is only a warning,
// because scripts override their own defaults in this way.
func checkRepeated(cmd *cobra.Command, args []string) error {
	if cmd.DisableFlagParsing {
		return nil
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.AddFlagSet(cmd.Flags())
	values := map[string]string{}
	return flags.ParseAll(args, func(f *pflag.Flag, value string) error {
		if list, ok := f.Value.(session.ListValue); ok && list.Accumulates {
			return nil
		}
		if former, repeated := values[f.Name]; repeated && former != value {
			if slices.Contains(selectors, f.Name) {
				return session.Usagef("%s--%s may be given only once", session.CommandPath(cmd), f.Name)
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "ipvs-ha: warning: --%s is given more than once; only the last value counts\n", f.Name)
		}
		values[f.Name] = value
		return nil
	})
}
