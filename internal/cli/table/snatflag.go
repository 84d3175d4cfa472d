package table

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// snatValue is the value of --snat: a boolean, which also takes the values of the table's key.
type snatValue struct {
	snat ipvs.SNAT
	keep bool // only "true" was given, so a service keeps the addresses that it has
}

func (v *snatValue) String() string { return strconv.FormatBool(!v.snat.IsZero()) }
func (v *snatValue) Type() string   { return "bool" }

func (v *snatValue) Set(text string) error {
	on, err := strconv.ParseBool(text)
	if v.snat, v.keep = (ipvs.SNAT{Auto: on}), on; err != nil {
		v.snat, err = typed.SNAT(text)
	}
	return err
}

// serviceArgs is NamedArgs for a command with --snat, whose value after a space arrives as an argument.
func serviceArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 1 && cmd.Flags().Changed("snat") {
		for _, arg := range args {
			if (session.BoolValue{Value: new(snatValue)}).Set(arg) == nil {
				return fmt.Errorf("unexpected argument %q; --snat takes a value only after an equals sign: --snat=%s", arg, arg)
			}
		}
	}
	return session.NamedArgs(cmd, args)
}
