package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// HooksCommand returns the command ipvs-ha hooks.
func HooksCommand(o *session.Options) *cobra.Command {
	var q api.HookRequest
	var format session.Output
	run := &cobra.Command{
		Use:   "run",
		Short: "Run standby on the other directors, and then active on the owner",
		Long: `Bring the programs into the roles that their hosts have now, for example after you have added
hooks. For each group, this runs the hook standby on the directors that do not own it, waits
for them, and then runs active on the owner.

If standby fails somewhere, or a director does not answer, active does not run without --force.
The exit status is 1 unless all hooks have succeeded. --timeout is 10 m unless you set it.`,
		Example: "  ipvs-ha hooks run\n  ipvs-ha hooks run --group web",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("timeout") {
				o.Timeout = api.MaxTimeout
			}
			return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				runs, err := apiclient.RunHooks(ctx, client, q)
				if err != nil {
					return err
				}
				err = o.Print(cmd, cmd.OutOrStdout(), format.Format, runs, func(w io.Writer) error { return printHookRuns(w, runs) })
				if slices.ContainsFunc(runs, func(r api.HookRun) bool { return r.Error != "" }) {
					return errors.New("not all hooks have succeeded")
				}
				return err
			})
		},
	}
	run.Flags().StringVar(&q.Group, "group", "", "run only the hooks of this `group`")
	run.Flags().BoolVar(&q.Force, "force", false, "run active even if standby has not succeeded everywhere")
	format.Add(run, "table", "json", "yaml")
	cmd := &cobra.Command{Use: "hooks", Short: "Run the hooks for the directors' present roles", Example: run.Example, Args: cobra.NoArgs, RunE: session.RequireSubcommand}
	cmd.AddCommand(run)
	return cmd
}

func printHookRuns(w io.Writer, runs []api.HookRun) error {
	var text string
	for _, r := range runs {
		if r.Node != "" {
			text += r.Node + ": "
		}
		text += fmt.Sprintf("%s of group %s: %s\n", r.Hook, r.Group, cmp.Or(r.Error, "done"))
	}
	_, err := io.WriteString(w, source.EscapeLines(cmp.Or(text, "no director has such hooks; if you have just added them, first run there: ipvs-ha reload\n")))
	return err
}
