package members

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/hostnet"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/private"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

func addMemberCommand(o *session.Options) *cobra.Command {
	var file string
	var witness bool
	cmd := &cobra.Command{
		Use:   "add",
		Short: "Print the command line that sets up another node",
		Long: `Print the command line that sets up another node of this cluster. It contains the cluster's
secret, so run this command as root on a node. It changes nothing: the new node joins when
it starts.

The line has the addresses of the members, and this node's tracked checks and interfaces.
The command names the other keys of this node's configuration, which you must copy by hand.`,
		Example: `  ipvs-ha members add
  ipvs-ha members add --witness`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.API != "" || o.Cluster != "" {
				return session.Usagef("members add: the API never gives out the secret; run the command on a node, without --api and --cluster")
			}
			n, cfg, left, err := nodefiles.Load(file)
			switch {
			case err != nil:
				return fmt.Errorf("members add needs the configuration of a node: %w", err)
			case cfg.Cluster.SecretFile == "":
				return fmt.Errorf("%s has no cluster.secret_file, and setup makes only nodes with a secret; copy the file to the new node and change node and cluster.address, or see docs/reference/security.md#giving-a-secret-to-a-cluster-that-has-none", file)
			case n.Pair && witness:
				return errors.New("a pair has no witness; see docs/pairs.md#from-a-pair-to-three-nodes")
			}
			text, err := nodefiles.ReadSecret(cfg.Cluster.SecretFile, nil)
			if err != nil {
				return err
			}
			hosts, err := hostnet.List()
			if err != nil {
				return err
			}
			own, _ := hosts.With([]netip.Addr{n.Address})
			notes := cmd.ErrOrStderr()
			ctx, cancel := context.WithTimeout(cmd.Context(), o.Timeout)
			defer cancel()
			if members, err := memberAddresses(ctx, cfg); err == nil {
				n.Join = members
			} else {
				fmt.Fprintf(notes, "note: the line has the nodes of cluster.join, because the members are unknown: %v\n", err)
			}
			if len(n.Join) == 0 {
				n.Join = []string{n.Address.String()}
			}
			if n.Pair {
				fmt.Fprintln(notes, "note: this line is for the other director of the pair; for a third node, see docs/pairs.md#from-a-pair-to-three-nodes")
			}
			if n.IsWitness && !witness {
				fmt.Fprintln(notes, "note: a witness does not know the directors' interfaces and tracked checks; for those, run this command on a director")
			}
			if len(left) > 0 {
				fmt.Fprintf(notes, "note: the line does not pass on these keys of %s; before the new node starts, add those that it needs: %s\n", file, strings.Join(left, ", "))
			}
			if err := private.Output(cmd.OutOrStdout()); err != nil {
				return err
			}
			fmt.Fprintln(notes, "Run this line as root on the new node (sudo goes after the |), and start it. The line contains the cluster's secret:")
			_, err = fmt.Fprintln(cmd.OutOrStdout(), nodefiles.WithSecret(n.JoinLine(own.Name, witness), text))
			return err
		},
	}
	cmd.Flags().StringVar(&file, "config", nodefiles.DefaultConfig, "configuration `file` of this node")
	cmd.Flags().BoolVar(&witness, "witness", false, "the new node only votes")
	return cmd
}

// memberAddresses asks the agent of cfg for the members that use the same port.
func memberAddresses(ctx context.Context, cfg configs.Config) (addresses []string, _ error) {
	client := apiclient.NewClient("unix://" + cfg.API.Socket)
	defer client.Close()
	members, err := client.Members(ctx)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(members, func(m api.Member) bool { return m.Voter }) {
		return nil, errors.New("this node has not joined a cluster yet")
	}
	for _, m := range members {
		if a, err := netip.ParseAddrPort(m.Address); err == nil && m.Waiting == "" && int(a.Port()) == cfg.Cluster.Port {
			addresses = append(addresses, a.Addr().String())
		}
	}
	return addresses, nil
}
