package table

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/tablediff"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// PlanCommand returns the command ipvs-ha plan.
func PlanCommand(o *session.Options) *cobra.Command {
	var f session.Output
	var files session.FileList
	var short, exitCode bool
	var only ipvs.Scope
	cmd := &cobra.Command{
		Use:   "plan -f FILE|-",
		Short: "Show what apply would change",
		Long: `Show what apply would change, without changing anything. Lines that start with - are
removed from the table, lines that start with + are added. With --exit-code, the exit
status is 7 if there are changes.

plan warns of changes that may stop traffic, such as a VIP that no director can take or
that another host answers for, and a service that loses its last healthy server. It also
names the open connections that the change would break, and says if apply would refuse it.

The last line shows the current revision of the table. To apply exactly this plan or
nothing, pass that number to apply --if-revision.

plan compares the file with the table, not with the kernels. Use status to see whether
every kernel matches the table.

The role read cannot see the values of health checks, nor a limited token those of other
teams. plan then compares all else, and says so on standard error.`,
		Example: `  ipvs-ha plan -f table.yaml
  ipvs-ha get | sed s/wlc/mh/ | ipvs-ha plan -f -`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.ShowProgress(cmd, f.Format)
			defer o.Progress.Erase()
			doc, err := o.ReadTable(cmd, files)
			if err != nil {
				return err
			}
			if _, err := doc.Table(); err != nil {
				return err
			}
			if only, err = replacedScope(o, cmd, only); err != nil {
				return err
			}
			view, err := o.FetchTable(cmd)
			if err != nil {
				return err
			}
			hidden := withheld.Names(view.Table.Checks())
			if err := withheld.Refuse(doc.Checks); err != nil && len(hidden) == 0 { // a reader may compare what get has printed
				return err
			}
			doc.Checks = withheld.AsSeen(doc.Checks, view.Table.Checks())
			noteWithheld(cmd.ErrOrStderr(), "ipvs-ha: ", view.Table.Checks(), "plan cannot compare them")
			if err := errors.Join(guardChecks(cmd, view.Table.Checks()), guardChecks(cmd, doc.Checks)); err != nil {
				return err
			}

			o.Progress.Show(session.Comparing)
			want, err := only.Replace(view.Table, doc)
			if err != nil {
				return fmt.Errorf("a change of only %s %w", only, err)
			}
			p := plan{Revision: view.Revision, Difference: view.Table.Difference(want), Withheld: hidden}
			p.Changed = p.Difference != ipvs.Difference{}
			if p.Plan, err = o.Foresee(cmd, api.Proposal{Replace: &doc, Only: only}, view.Table, want); err != nil {
				return err
			}
			if !short && f.Format != "text" {
				change := api.ChangeBetween(view.Table, want)
				p.TableChange = &change
			}
			err = o.Print(cmd, cmd.OutOrStdout(), f.Format, p, func(out io.Writer) error {
				if !short {
					tablediff.Print(out, view.Table, want)
				}
				if short { // scripts read the summary
					session.Warn(cmd, p.Warnings)
				} else {
					fmt.Fprint(out, session.WarningLines("# ", p.Warnings))
				}
				if len(p.Leaving) > 0 && !short {
					fmt.Fprintln(out, "# "+session.LeavingText(p.Leaving))
				}
				if session.NeedsForce(p.Plan) {
					fmt.Fprintln(out, "# apply refuses this, unless you add --force")
				}
				switch lost := impact.Deleted(view.Table, want); {
				case session.WarnsOf(p.Plan, impact.MissingKey):
					fmt.Fprintf(out, "# apply refuses this, unless you add --allow-deletes %d\n", impact.Allowance(view.Table, want, doc))
				case session.WarnsOf(p.Plan, impact.HasClients):
					fmt.Fprintf(out, "# apply refuses this in a script, unless you add --allow-deletes %d\n", impact.Allowance(view.Table, want, doc))
				case lost.Exceed(lost.DefaultLimit(doc), only.Count(view.Table)):
					fmt.Fprintf(out, "# apply refuses this in a script, unless you add --allow-deletes %d\n", lost.Total())
				}
				_, err := fmt.Fprintf(out, "# revision %d: %s\n", view.Revision, cmp.Or(session.WithVIPs(session.Summary(p.Difference), &p.Difference, p.VIPs), "no changes"))
				return err
			})
			if err == nil && exitCode && p.Changed {
				err = session.ErrChanges
			}
			return err
		},
	}
	session.FileFlag(cmd, &files)
	f.Add(cmd, "text", "json", "yaml")
	cmd.Flags().BoolVar(&short, "summary", false, "print only the number of changes")
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with status 7 if there are changes")
	session.OnlyFlag(cmd, &only, replaceOnly)
	return cmd
}

// plan is the output of the command in JSON and YAML.
type plan struct {
	Revision   uint64          `json:"revision"` // of the table now
	Changed    bool            `json:"changed"`  // apply would change the table
	Difference ipvs.Difference `json:"difference"`
	Withheld   []string        `json:"withheld,omitempty"` // checks whose values the user may not see, and that were not compared
	*api.TableChange
	api.Plan
}
