package members

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/logins"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

// LoginCommand returns the command ipvs-ha login.
func LoginCommand() *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:   "login TOKEN|ADDRESS",
		Short: "Manage a cluster from this machine",
		Long: `Manage a cluster from this machine: with a TOKEN, which ipvs-ha token create prints on a
director, or over ssh, with an ADDRESS such as ssh://d1 or ssh://admin@d1,ssh://admin@d2.
With -, it reads the token from standard input, where other users cannot see it.

All commands then talk to this cluster, unless --cluster or --api names another. The file
~/.config/ipvs-ha/clusters.yaml stores the token.`,
		Example: `  ipvs-ha login ssh://d1,ssh://d2
  ssh d1 ipvs-ha token create anna --role operator | ipvs-ha login -`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			text := args[0]
			if text == "-" {
				data, err := session.ReadInput(cmd, "-", 64<<10)
				if err != nil {
					return fmt.Errorf("read the token: %w", err)
				}
				if data, err = textfile.Decode(data); err != nil {
					return fmt.Errorf("read the token: standard input %w", err)
				}
				text = strings.TrimSpace(string(data))
			}
			added := logins.Account{Token: text}
			if strings.HasPrefix(text, "ssh://") {
				added = logins.Account{SSH: text}
			}
			return login(cmd, added, name)
		},
	}
	cmd.Flags().StringVar(&name, "name", "", "`name` for the cluster on this machine (default: its own name)")
	return cmd
}

// login checks that the cluster answers, and makes it the current one.
func login(cmd *cobra.Command, added logins.Account, name string) error {
	client, err := added.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), session.MoveTimeout)
	defer cancel()
	who, err := client.Whoami(ctx)
	if err != nil {
		return err
	}
	isNamed := name != ""
	if !isNamed {
		status, err := client.Status(ctx)
		if err != nil {
			return err
		}
		name = status.Cluster
	}
	known, err := logins.Read()
	if err != nil {
		return err
	}
	if former := known.ByName[name]; !isNamed && former.IsForOtherCluster(added) {
		return fmt.Errorf("%s is already the name of the cluster at %s, whose token would be lost; add --name with another name, or --name %[1]s to replace it", name, former.Addresses())
	}
	if known.ByName == nil {
		known.ByName = map[string]logins.Account{}
	}
	known.Current, known.ByName[name] = name, added
	if err := known.Write(); err != nil {
		return fmt.Errorf("save the cluster %s: %w", name, err)
	}
	explainEnvironment(cmd)
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "logged in to %s as %s (%s)\n", name, who.Caller, access.Grant{Role: who.Role, Only: who.Only})
	return err
}

// ClusterCommand returns the command ipvs-ha cluster.
func ClusterCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "cluster [NAME]",
		Short: "List your clusters, or switch to another",
		Example: `  ipvs-ha cluster
  ipvs-ha cluster staging`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			known, err := logins.Read()
			if err != nil {
				return err
			}
			if len(args) > 0 {
				if _, err := known.Find(args[0]); err != nil {
					return &session.UsageError{Err: err}
				}
				explainEnvironment(cmd)
				known.Current = args[0]
				return known.Write()
			}
			w := session.NewColumns(cmd.OutOrStdout())
			fmt.Fprintln(w, "CLUSTER\tCURRENT\tADDRESSES")
			for _, name := range slices.Sorted(maps.Keys(known.ByName)) {
				fmt.Fprintf(w, "%s\t%s\t%s\n", name, session.YesNo(name == known.Current), session.OrDash(known.ByName[name].Addresses()))
			}
			return w.Flush()
		},
	}
}

// explainEnvironment names a variable that decides which cluster the commands use, whatever the current one is.
func explainEnvironment(cmd *cobra.Command) {
	for _, name := range []string{"IPVS_HA_API", "IPVS_HA_CLUSTER", "IPVS_HA_TOKEN"} {
		if os.Getenv(name) != "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "attention: other commands follow $%s; to use this cluster, unset it\n", name)
			return
		}
	}
}

// RelayCommand is what apiclient.NewClient runs over ssh.
func RelayCommand() *cobra.Command {
	var address string
	cmd := &cobra.Command{
		Use:    "relay",
		Short:  "Connect standard input and output to the API socket, for --api ssh://HOST",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			path, ok := strings.CutPrefix(address, "unix://")
			if !ok {
				return session.Usagef("--api %q: must be unix:///PATH", address)
			}
			return apiclient.Relay(cmd.Context(), path, cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
	cmd.Flags().StringVar(&address, "api", cmp.Or(os.Getenv("IPVS_HA_API"), session.DefaultAPI), "`address` of the agent's API socket")
	return cmd
}
