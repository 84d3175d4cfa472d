package table

import (
	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/private"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// guardChecks makes the command's output private if the checks have values that the agent withholds from other users.
func guardChecks(cmd *cobra.Command, checks ipvs.Checks) error {
	forOthers := withheld.Checks(checks, func(ipvs.Check) bool { return false })
	if len(withheld.Names(forOthers)) > len(withheld.Names(checks)) {
		return private.Output(cmd.OutOrStdout())
	}
	return nil
}
