package table

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/tablediff"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// HistoryCommand returns the command ipvs-ha history.
func HistoryCommand(o *session.Options) *cobra.Command {
	var f session.Output
	cmd := &cobra.Command{
		Use:   "history [REVISION]",
		Short: "Show recent changes to the table",
		Long: `Show the last 100 revisions of the table, oldest first, or what one revision changed, in
the form of plan. After very large changes, the history is shorter.`,
		Example: `  ipvs-ha history
  ipvs-ha history 12`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return session.Show(o, cmd, &f, (*apiclient.Client).History, printHistory)
			}
			revision, err := parseRevision(args[0])
			if err != nil {
				return err
			}
			get := func(client *apiclient.Client, ctx context.Context) (api.TableChange, error) {
				change, err := client.RevisionChange(ctx, revision)
				checks := change.After.Checks
				if len(withheld.Names(checks)) == 0 {
					checks = change.Before.Checks
				}
				noteWithheld(cmd.ErrOrStderr(), "ipvs-ha: ", checks, "changes to them are not shown")
				return change, cmp.Or(err, guardChecks(cmd, slices.Concat(change.Before.Checks, change.After.Checks)))
			}
			return session.Show(o, cmd, &f, get, printChange)
		},
	}
	f.Add(cmd, "table", "json", "yaml")
	return cmd
}

// RollbackCommand returns the command ipvs-ha rollback.
func RollbackCommand(o *session.Options) *cobra.Command {
	var only ipvs.Scope
	var deletes int
	cmd := &cobra.Command{
		Use:   "rollback [REVISION]",
		Short: "Restore the table of an earlier revision",
		Long: `Restore the table of an earlier revision, by default the one before the last change, and
print what that changes. A second rollback therefore undoes the first. History lists the
revisions. Drained servers stay drained.

With --only, the last change is the last one to these services.`,
		Example: `  ipvs-ha rollback
  ipvs-ha rollback 12 -m "new shop is broken"`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			only, err := replacedScope(o, cmd, only)
			if err != nil {
				return err
			}
			return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				var w api.Write
				var to uint64
				var err error
				if len(args) > 0 {
					to, err = parseRevision(args[0])
				} else {
					to, w.IfRevision, err = lastChange(ctx, client, only)
				}
				if err != nil {
					return err
				}
				w.Rollback, w.Only = &to, only
				if cmd.Flags().Changed("allow-deletes") {
					w.AllowDeletes = &deletes
				}
				result, err := o.Commit(ctx, client, w)
				if err != nil {
					return err
				}
				if result.Changed && o.Output == "text" {
					if change, err := client.RevisionChange(ctx, result.Revision); err == nil {
						if err := printChange(cmd.OutOrStdout(), change); err != nil {
							return err
						}
					}
				}
				return o.Report(cmd, result, session.Outcome(result, ""))
			})
		},
	}
	session.OnlyFlag(cmd, &only, "restore only these services, given as comma-separated prefixes and services (default: all that you may change)")
	session.NumberFlag(cmd.Flags(), &deletes, "allow-deletes", "", 0, 0, math.MaxInt32, "number of services and VIPs that a rollback may delete, if it deletes all of either")
	session.WriteFlags(cmd, o)
	session.NowFlag(cmd, o)
	return cmd
}

// ConfirmCommand returns the command ipvs-ha confirm.
func ConfirmCommand(o *session.Options) *cobra.Command {
	return o.WithReason(&cobra.Command{
		Use:     "confirm",
		Short:   "Keep a change that was made with --confirm",
		Example: "  ipvs-ha apply -f table.yaml --confirm 5m && ipvs-ha confirm",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				revisions, err := client.History(ctx)
				if err != nil {
					return err
				}
				if len(revisions) == 0 || revisions[len(revisions)-1].Confirm == 0 {
					return errors.New("no change is awaiting confirmation; see ipvs-ha history")
				}
				newest := revisions[len(revisions)-1].Revision
				if err := client.Confirm(ctx, newest); err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "revision %d is confirmed\n", newest)
				return err
			})
		},
	})
}

func parseRevision(text string) (uint64, error) {
	revision, err := session.ParseNumber(text, 0, math.MaxUint64)
	if err != nil {
		return 0, session.Usagef("revision %q: %w", text, err)
	}
	return revision, nil
}

// lastChange returns the revision before the last change to a service in only, and the newest revision.
func lastChange(ctx context.Context, client *apiclient.Client, only ipvs.Scope) (before uint64, newest *uint64, err error) {
	revisions, err := client.History(ctx)
	if err != nil {
		return 0, nil, err
	}
	for i := len(revisions) - 1; i > 0; i-- {
		var change api.TableChange
		if len(only) > 0 {
			if change, err = client.RevisionChange(ctx, revisions[i].Revision); err != nil {
				return 0, nil, err
			}
		}
		services := slices.Concat(change.Before.Services, change.After.Services)
		if len(only) == 0 || slices.ContainsFunc(services, func(s ipvs.Service) bool { return only.Has(s.Key) }) {
			return revisions[i-1].Revision, &revisions[len(revisions)-1].Revision, nil
		}
	}
	return 0, nil, errors.New("the history has no change that can be undone")
}

func printHistory(out io.Writer, revisions []api.Revision) error {
	w := session.NewColumns(out)
	fmt.Fprintln(w, "REVISION\tTIME\tBY\tNODE\tCHANGE\tREASON")
	for _, r := range revisions {
		at, changes, reason := "", changeLines(r), r.Message
		if !r.Time.IsZero() {
			at = session.Zoned(r.Time)
		}
		if r.Confirm != 0 {
			reason = strings.TrimSpace(reason + " (not confirmed yet)")
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\t%s\n", r.Revision, session.OrDash(at), session.OrDash(r.By), session.OrDash(r.Node), session.OrDash(changes[0]), session.OrDash(reason))
		for _, line := range changes[1:] {
			fmt.Fprintf(w, "\t\t\t\t%s\t\n", line)
		}
	}
	return w.Flush()
}

// historyLines is the number of lines that history prints for one revision.
const historyLines = 5

// changeLines says in at least one line what a revision changed.
func changeLines(r api.Revision) []string {
	switch c := r.Changes; {
	case c != nil && len(c.Lines)+c.More > historyLines:
		shown := c.Lines[:min(len(c.Lines), historyLines-1)]
		return append(slices.Clip(shown), fmt.Sprintf("and %d more: ipvs-ha history %d", len(c.Lines)+c.More-len(shown), r.Revision))
	case c != nil && len(c.Lines) > 0:
		return c.Lines
	case r.Difference != nil:
		return []string{session.WithVIPs(session.Summary(*r.Difference), r.Difference, r.VIPs)}
	}
	return []string{""}
}

// printChange prints the lines that a change has removed and added, as plan does.
func printChange(out io.Writer, c api.TableChange) error {
	var tables [2]ipvs.Table
	for i, doc := range []ipvs.Document{c.Before, c.After} {
		var err error
		if tables[i], err = doc.Table(); err != nil {
			return err
		}
	}
	buffered := bufio.NewWriter(out)
	tablediff.Print(buffered, tables[0], tables[1])
	return buffered.Flush()
}
