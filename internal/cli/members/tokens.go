package members

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/private"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TokenCommand returns the command ipvs-ha token.
func TokenCommand(o *session.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Let people and programs use the API from other machines",
		Args:  cobra.NoArgs,
		RunE:  session.RequireSubcommand,
	}
	cmd.AddCommand(createTokenCommand(o), listTokensCommand(o), revokeTokenCommand(o))
	return cmd
}

func createTokenCommand(o *session.Options) *cobra.Command {
	var only ipvs.Scope
	var expires lifetimeValue
	var addresses []string
	role := ""
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a token and print it, once",
		Long: `Create a token and print it. It cannot be shown again.

The roles:
  read      sees everything but the values of health checks
  operator  also makes changes that can be undone: the table, drains, transfer, rollback
  admin     also removes members, and creates and revokes tokens

--only limits an operator to the services whose address is in a prefix, and to single
services. Such an operator cannot change the settings of the table, the other services or
the directors.

A token works only while the agents have the cluster secret under which it was created. Once
that is gone, a new token may take its name.`,
		Example: `  ipvs-ha token create anna --role operator
  ipvs-ha token create ci-shop --role operator --only 10.9.0.64/26 --expires 90d`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if role == "" {
				return session.Usagef("token create: --role read, operator or admin is required")
			}
			t := api.NewToken{Name: args[0], Role: access.Role(strings.ToLower(role)), Only: only, By: session.Caller(), Addresses: addresses}
			if typed.MayMeanMonths(expires.text) {
				fmt.Fprintf(cmd.ErrOrStderr(), "ipvs-ha: warning: --expires %q means %s; for months, write it like 6months\n", expires.text, ipvs.Duration(expires.length))
			}
			if expires.length != 0 {
				t.Expires = time.Now().Add(expires.length).UTC().Truncate(time.Second)
			}
			if err := (access.Token{Name: t.Name, Role: t.Role, Only: t.Only}).Validate(); err != nil {
				return &session.UsageError{Err: err}
			}
			if err := private.Output(cmd.OutOrStdout()); err != nil {
				return err
			}

			return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				credential, err := client.CreateToken(ctx, t)
				if err != nil {
					return err
				}
				fmt.Fprintln(cmd.OutOrStdout(), credential)
				if session.IsTerminal(cmd.OutOrStdout()) {
					fmt.Fprintln(cmd.ErrOrStderr(), "This is shown only once. On the other machine, run: echo TOKEN | ipvs-ha login -")
				}
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&role, "role", "", "`role`: read, operator or admin")
	session.OnlyFlag(cmd, &only, "the services that the operator may change: comma-separated prefixes and services")
	cmd.Flags().Var(&expires, "expires", "how long the token is valid, such as 12h or 90d (default: until it is revoked)")
	cmd.Flags().StringSliceVar(&addresses, "address", nil, "`HOST:PORT` of the API for the client (default: those of all nodes)")
	return o.WithReason(cmd)
}

func listTokensCommand(o *session.Options) *cobra.Command {
	var f session.Output
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the tokens",
		Example: "  ipvs-ha token list",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return session.Show(o, cmd, &f, (*apiclient.Client).Tokens, func(out io.Writer, tokens []api.Token) error {
				if f.Format == "name" {
					return session.PrintLines(out, tokens, func(t api.Token) string { return t.Name })
				}
				return printTokens(out, tokens)
			})
		},
	}
	f.Add(cmd, "table", "json", "yaml", "name")
	return cmd
}

func printTokens(out io.Writer, tokens []api.Token) error {
	w := session.NewColumns(out)
	fmt.Fprintln(w, "TOKEN\tROLE\tONLY\tCREATED\tBY\tEXPIRES")
	for _, t := range tokens {
		expires := "-"
		switch {
		case t.SecretGone:
			expires = "secret gone"
		case t.Expired(time.Now()):
			expires = "expired"
		case !t.Expires.IsZero():
			expires = session.Zoned(t.Expires)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", t.Name, t.Role, session.OrDash(t.Only.String()), session.Zoned(t.Created), session.OrDash(t.By), expires)
	}
	return w.Flush()
}

func revokeTokenCommand(o *session.Options) *cobra.Command {
	return o.WithReason(&cobra.Command{
		Use:     "revoke NAME",
		Short:   "Invalidate a token immediately",
		Example: "  ipvs-ha token revoke ci-shop",
		Args:    session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				err := client.RevokeToken(ctx, args[0])
				if err == nil {
					fmt.Fprintf(cmd.OutOrStdout(), "token %s is revoked\n", args[0])
				}
				return err
			})
		},
	})
}

// lifetimeValue is the value of --expires.
type lifetimeValue struct {
	length time.Duration
	text   string
}

func (l *lifetimeValue) String() string { return "" }
func (l *lifetimeValue) Type() string   { return "duration" }

func (l *lifetimeValue) Set(text string) error {
	d, err := typed.Duration(text)
	if err != nil || d <= 0 {
		return errors.New("must be a time such as 12h or 90d")
	}
	*l = lifetimeValue{d, text}
	return nil
}
