package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/tablediff"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// packing is roughly how much larger than its file the content of a backup is.
const packing = 20

// RestoreCommand returns the command ipvs-ha restore.
func RestoreCommand(o *session.Options) *cobra.Command {
	var restore api.Restore
	var revision uint64
	var deletes int
	var yes, dryRun bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Replace the table, drains and preferences with a backup",
		Long: `Replace the table, drains and preferences with those of a backup, all or nothing, and bring
back its history. It needs the role admin. If FILE is -, restore reads standard input.

The cluster keeps its tokens, so that a revoked one stays revoked. Only a rebuilt cluster gets
those of the backup, and they work only if it has their secret.

On a terminal, restore shows the changes and asks for confirmation. Otherwise it limits the
number of removed services, as apply does. It also refuses the same new VIPs and schedulers.

ipvs-ha rollback brings back the former table, but not the rest.`,
		Example: `  ipvs-ha restore lb.backup --dry-run
  ipvs-ha restore lb.backup
  ipvs-ha restore lb.backup --yes --allow-deletes 12`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if restore.KeepTokens && restore.RestoreTokens {
				return session.Usagef("--keep-tokens and --restore-tokens contradict each other; give only one")
			}

			o.ShowProgress(cmd, o.Output)
			var err error
			if restore.File, err = session.ReadInput(cmd, args[0], fsm.MaxBackup+1); err != nil {
				return err
			}
			if err := fsm.CheckBackup(restore.File); err != nil {
				return unusableBackup(cmd, args[0], restore.File, err)
			}

			if !cmd.Flags().Changed("timeout") {
				o.Timeout += time.Duration(packing*len(restore.File)>>20) * session.TimeoutPerMiB
			}
			w := api.Write{Wait: api.Wait(o.Wait), By: session.Caller(), Message: o.Message, Force: o.Force, Cut: o.Cut()}
			if cmd.Flags().Changed("if-revision") {
				w.IfRevision = &revision
			}
			if cmd.Flags().Changed("allow-deletes") {
				w.AllowDeletes = &deletes
			}

			// The agent decodes the backup before it changes anything. So the command does that only for a plan, or to
			// find out whether a refusal is the file's fault.
			var refusal error
			if asks := !yes && args[0] != "-" && session.CanAsk(cmd); !dryRun && !asks {
				refusal = restoreBackup(o, cmd, w, restore, false)
				if kind := api.KindOf(refusal); kind != api.Invalid && kind != api.Refused {
					return refusal
				}
			}

			want, err := tableOfBackup(o, cmd, args[0], restore.File)
			switch {
			case api.KindOf(refusal) == api.Refused && errors.Is(err, errors.ErrUnsupported): // a newer agent may have read it
				return refusal
			case err != nil || refusal != nil:
				return cmp.Or(err, refusal)
			case dryRun:
				return showRestore(o, cmd, restore, want)
			}
			return restoreAsking(o, cmd, w, restore, want)
		},
	}
	flags := cmd.Flags()
	session.NumberFlag(flags, &revision, "if-revision", "", 0, 0, math.MaxUint64, "restore only if the table is at this revision")
	session.NumberFlag(flags, &deletes, "allow-deletes", "", 0, 0, math.MaxInt32, "maximum number of services and VIPs to remove (default 3 or 20 %, whichever is more)")
	flags.BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	flags.BoolVar(&dryRun, "dry-run", false, "show the changes, and make none")
	flags.BoolVar(&restore.KeepTokens, "keep-tokens", false, "keep the cluster's tokens, even if it was rebuilt")
	flags.BoolVar(&restore.RestoreTokens, "restore-tokens", false, "replace the cluster's tokens with those in the backup, including any that were revoked since")
	flags.StringVar(&restore.FromCluster, "from-cluster", "", "accept a backup of the cluster with this other name")
	session.WriteFlags(cmd, o)
	session.NowFlag(cmd, o)
	return cmd
}

// tableOfBackup decodes the backup file from path.
func tableOfBackup(o *session.Options, cmd *cobra.Command, path string, file []byte) (ipvs.Table, error) {
	o.Progress.Show("reading the backup")
	defer o.Progress.Erase()

	b, err := session.UnlessInterrupted(cmd.Context(), func() (*fsm.Backup, error) { return fsm.ReadBackup(file) })
	switch {
	case errors.Is(err, session.ErrInterrupted):
		return ipvs.Table{}, err
	case err != nil:
		return ipvs.Table{}, unusableBackup(cmd, path, file, err)
	}
	return b.State.Table(), nil
}

// unusableBackup adds the file's name and a remedy to an error of package fsm.
func unusableBackup(cmd *cobra.Command, path string, file []byte, err error) error {
	name, remedy := path, "; use another copy, or an earlier backup"
	if path == "-" {
		name = "standard input"
	}
	if errors.Is(err, errors.ErrUnsupported) {
		remedy = ""
	} else if !fsm.IsBackup(file) && len(file) > 0 {
		if _, invalid := configs.ParseTable(file, name); invalid == nil {
			return fmt.Errorf("%s is a table, not a backup; to apply it, run: ipvs-ha apply -f %s%s", name, nodefiles.Quote(path), session.ClusterFlags(cmd))
		}
		remedy = "; restore needs that file unchanged, and a table is for ipvs-ha apply -f"
	}
	return fmt.Errorf("nothing was changed: %s: %w%s", name, err, remedy)
}

// restoreBackup commits a restore, and lists its changes unless they were shown before.
func restoreBackup(o *session.Options, cmd *cobra.Command, w api.Write, restore api.Restore, shown bool) error {
	return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		ctx, end := o.TrackWrite(ctx, client, "the backup")
		result, err := client.Restore(ctx, w, restore)
		end()
		if err != nil {
			return err
		}
		detail := "backup restored"
		if d := result.Difference; d != nil {
			detail += ": " + cmp.Or(session.Summary(*d), "the table is the same")
		}
		if result.Restored != nil && o.Output == "text" && !shown {
			fmt.Fprint(cmd.OutOrStdout(), o.Paint(cmd, restoredLines(*result.Restored)))
		}
		return o.Report(cmd, result, session.Outcome(result, detail))
	})
}

// restoredLines names the backup, and lists the changes outside the table in the form of plan.
func restoredLines(r api.Restored) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# backup from %s: %s\n", session.Zoned(r.Backup.Time), describeBackup(r.Backup))
	for _, c := range r.Changes {
		if c.Before != "" {
			fmt.Fprintf(&b, "- %s %s: %s\n", c.Kind, c.Name, c.Before)
		}
		if c.After != "" {
			fmt.Fprintf(&b, "+ %s %s: %s\n", c.Kind, c.Name, c.After)
		}
	}
	return b.String()
}

// restorePlan is the output of --dry-run in JSON and YAML.
type restorePlan struct {
	Revision   uint64          `json:"revision"` // of the table now
	Difference ipvs.Difference `json:"difference"`
	api.TableChange
	api.RestorePlan

	have, want ipvs.Table
}

func planRestore(o *session.Options, cmd *cobra.Command, restore api.Restore, want ipvs.Table) (p restorePlan, err error) {
	view, err := o.FetchTable(cmd)
	if err != nil {
		return p, err
	}
	p = restorePlan{Revision: view.Revision, Difference: view.Table.Difference(want), TableChange: api.ChangeBetween(view.Table, want), have: view.Table, want: want}
	err = o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) (err error) {
		ctx, progress := o.TrackRequests(ctx, "sending the backup for a preview", session.Previewing)
		defer progress.End()
		p.RestorePlan, err = client.PlanRestore(ctx, restore)
		return err
	})
	return p, err
}

// text returns the plan, with at most limit lines about the table.
func (p restorePlan) text(limit int) string {
	var table strings.Builder
	tablediff.Print(&table, p.have, p.want)
	shown := strings.Replace(session.FirstLines(table.String(), limit), "run: ipvs-ha plan\n", "add --dry-run\n", 1)
	return shown + restoredLines(p.Restored) + session.WarningLines("# ", p.Warnings) +
		fmt.Sprintf("# revision %d: %s\n", p.Revision, cmp.Or(session.WithVIPs(session.Summary(p.Difference), &p.Difference, p.VIPs), "the table stays the same"))
}

func showRestore(o *session.Options, cmd *cobra.Command, restore api.Restore, want ipvs.Table) error {
	p, err := planRestore(o, cmd, restore, want)
	if err != nil {
		return err
	}
	return o.Print(cmd, cmd.OutOrStdout(), o.Output, p, func(out io.Writer) error {
		text := p.text(math.MaxInt)
		if session.NeedsForce(api.Plan{Warnings: p.Warnings}) {
			text += "# restore refuses this, unless you add --force\n"
		}
		if lost := impact.Deleted(p.have, want); !p.OnlyInitial && lost.Exceed(lost.DefaultLimit(want.Document()), p.have.Len()) {
			text += fmt.Sprintf("# restore refuses this in a script, unless you add --allow-deletes %d\n", lost.Total())
		}
		_, err := io.WriteString(out, text)
		return err
	})
}

// restoreAsking shows the changes, asks for confirmation, and restores. If the table changes first, it asks again.
func restoreAsking(o *session.Options, cmd *cobra.Command, w api.Write, restore api.Restore, want ipvs.Table) error {
	for try := 1; ; try++ {
		p, err := planRestore(o, cmd, restore, want)
		if err != nil {
			return err
		}
		if session.NeedsForce(api.Plan{Warnings: p.Warnings}) && !o.Force {
			return errors.New(session.WarningLines("", p.Warnings) + "nothing was changed; to restore anyway, add --force")
		}
		shown, lost := w, impact.Deleted(p.have, want)
		shown.IfRevision, shown.AllowDeletes = cmp.Or(w.IfRevision, &p.Revision), cmp.Or(w.AllowDeletes, new(lost.Total()))
		// Do not ask about a restore that the agent will refuse.
		if *shown.IfRevision == p.Revision && *shown.AllowDeletes >= lost.Total() {
			question := "Restore?"
			if o.Target != "" {
				question = "Restore into cluster " + o.Target + "?"
			}
			if lost.Total() > 0 {
				question = fmt.Sprintf("This removes %s. %s", lost.Of(p.have.Len()), question)
			}
			fmt.Fprint(cmd.OutOrStdout(), o.Paint(cmd, p.text(session.MaxPlanShown)))
			if !session.Ask(cmd.Context(), cmd, question) {
				return session.ErrDeclined
			}
		}
		err = restoreBackup(o, cmd, shown, restore, true)
		if api.KindOf(err) != api.Conflict || w.IfRevision != nil || try == session.EditTries {
			return err
		}
		fmt.Fprintln(cmd.OutOrStdout(), "Another change to the table was committed first. The new plan is:")
	}
}
