package members

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/logins"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// LogoutCommand returns the command ipvs-ha logout.
func LogoutCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "logout [NAME]",
		Short: "Remove a cluster and its token from this machine",
		Long: `Remove a cluster and its token from this machine: the current one, or the one with that NAME.
No other cluster becomes the current one. The token stays valid until it is revoked.`,
		Example: `  ipvs-ha logout
  ipvs-ha logout staging`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			known, err := logins.Read()
			if err != nil {
				return err
			}
			name := known.Current
			if len(args) > 0 {
				name = args[0]
			} else if name == "" {
				return session.Usagef("logout: there is no current cluster; name one of those that ipvs-ha cluster lists")
			}
			account, err := known.Find(name)
			if err != nil {
				return &session.UsageError{Err: err}
			}
			delete(known.ByName, name)
			if known.Current == name {
				known.Current = ""
			}
			if err := known.Write(); err != nil {
				return fmt.Errorf("remove the cluster %s: %w", name, err)
			}
			text := "logged out of " + name
			if account.Token != "" {
				text += "; the token stays valid until an admin runs: ipvs-ha token revoke NAME"
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), text)
			return err
		},
	}
}
