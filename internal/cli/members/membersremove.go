package members

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

func membersRemoveCommand(o *session.Options) (cmd *cobra.Command) {
	cmd = memberAction(o, "remove", "Remove a node from the cluster for good", "is removed", func(client *apiclient.Client, ctx context.Context, node string) error {
		members, _ := client.Members(ctx) // only for the note
		err := client.RemoveMember(ctx, node)
		if err == nil && slices.ContainsFunc(members, func(m api.Member) bool {
			return (m.Name == node || m.ID == node) && m.Role == "director" && !m.Reachable
		}) {
			fmt.Fprintf(cmd.ErrOrStderr(), "note: %s cannot be told; if its host is still running, it may announce or block addresses until you run there: ipvs-ha release --all\n", node)
		}
		return err
	})
	cmd.PreRun = func(cmd *cobra.Command, _ []string) { waitForStandby(o, cmd) } // the node first hands over its leases
	return cmd
}
