//go:build linux

package host

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// ReleaseCommand returns the command ipvs-ha release.
func ReleaseCommand() *cobra.Command {
	var file string
	var all bool
	cmd := &cobra.Command{
		Use:   "release [--config FILE]",
		Short: "Remove the VIPs, fence and master sync daemon that a stopped agent left",
		Long: `Remove the VIPs, fence and master sync daemon that a stopped agent left on this host. Run
it only while the agent is down. The systemd unit runs it each time the agent stops.

The VIPs go first, then the fence. If a VIP may still be there, the fence stays, blocks
all packets to the VIPs, and the command fails. The master sync daemon stops 3 s later,
when it has sent its buffered connections. If this host is still relaying packets to the next
active director, the command waits up to 2 s for that to end. The IPVS table and a backup sync
daemon stay.
If this host is a real server too, its VIPs on lo and the fence also stay.

The host stops serving anycast groups, but stays in reserve: routers use it if no
director serves. With --all it announces nothing, as is right for a host that leaves for good,
such as one that was removed from the cluster while its agent was stopped.

The rules, sysctls and conntrack entries for snat and port lists stay, except with --all.`,
		Example: "  ipvs-ha release --config /etc/ipvs-ha/config.yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := session.LoadConfig(cmd, file)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), api.DefaultTimeout)
			defer cancel()
			if all {
				return agent.ReleaseAll(ctx, cfg)
			}
			return agent.Release(ctx, cfg)
		},
	}
	session.ConfigFlag(cmd, &file)
	cmd.Flags().BoolVar(&all, "all", false, "also remove the addresses of anycast groups, their nftables table, and what snat and port lists need")
	return cmd
}
