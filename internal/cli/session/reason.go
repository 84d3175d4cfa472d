package session

import (
	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// WithReason adds --message to the command of an operation, and returns the command.
func (o *Options) WithReason(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().VarP((*reasonValue)(&o.Message), "message", "m", "reason, shown in the events, at most 256 bytes")
	return cmd
}

// A reasonValue is a flag with one line of text.
type reasonValue string

func (v *reasonValue) String() string { return string(*v) }
func (*reasonValue) Type() string     { return "string" }

func (v *reasonValue) Set(text string) error {
	*v = reasonValue(text)
	return ipvs.CheckText(text, ipvs.MaxComment)
}
