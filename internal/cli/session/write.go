package session

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/user"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// PendingError reports a write that is committed but not yet in every kernel.
type PendingError struct{ Result api.WriteResult }

func (e *PendingError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "ipvs-ha: revision %d is committed, but not yet in every kernel:\n", e.Result.Revision)
	for _, p := range e.Result.Pending {
		fmt.Fprintf(&b, "  %s: %s\n", p.Node, strings.ReplaceAll(p.Reason, "\n", "\n    "))
	}
	return b.String()
}

// WriteFlags adds the flags of all commands that change the table.
func WriteFlags(cmd *cobra.Command, o *Options) {
	ChoiceFlag(cmd.PersistentFlags(), &o.Wait, "wait", "", "kernels to wait for: all (of every reachable director), leader or none", string(api.WaitAll), string(api.WaitLeader), string(api.WaitNone))
	o.ResultFlag(cmd.PersistentFlags())
	cmd.PersistentFlags().StringVarP(&o.Message, "message", "m", "", "reason, shown in the history, at most 256 bytes")
	cmd.PersistentFlags().BoolVar(&o.Force, "force", false, "accept a VIP, a route or a scheduler that no director can take, that would cut off a node, or that a replica could serve")
}

// ChangeFlags adds WriteFlags, and the flag for changes that the cluster undoes unless confirmed.
func ChangeFlags(cmd *cobra.Command, o *Options) {
	WriteFlags(cmd, o)
	cmd.PersistentFlags().Var((*confirmValue)(&o.confirm), "confirm", "undo the change after this time, unless you run ipvs-ha confirm; 1s to 24h")
}

// NowFlag adds --now to a command that can delete real servers.
func NowFlag(cmd *cobra.Command, o *Options) {
	cmd.Flags().BoolVar(&o.now, "now", false, "end the connections of deleted servers at once, without a delay")
}

// Cut returns what --now asks for.
func (o *Options) Cut() api.Cut {
	if o.now {
		return api.CutNow
	}
	return api.CutLater
}

// Write commits w and prints the outcome: detail or, if that is empty, the number of
// changed services.
func (o *Options) Write(cmd *cobra.Command, w api.Write, detail string) error {
	return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		return o.WriteWith(ctx, cmd, client, w, detail)
	})
}

// WriteWith is like Write, for a caller that has a client already.
func (o *Options) WriteWith(ctx context.Context, cmd *cobra.Command, client *apiclient.Client, w api.Write, detail string) error {
	result, err := o.Commit(ctx, client, w)
	if err != nil {
		return err
	}

	if len(w.Changes) > 0 { // commands that edit keep what the operator has not named, so such a loss was asked for
		result.Warnings = slices.DeleteFunc(result.Warnings, func(w api.Warning) bool { return w.Code == impact.DropsSettings })
	}

	text := Outcome(result, detail)
	if result.Changed && deletesUnnamed(w.Changes) {
		text += UndoHint(cmd)
	}
	return o.Report(cmd, result, text)
}

// deletesUnnamed reports whether an edit deletes servers that the operator has not named: with their service, or by a new list.
func deletesUnnamed(changes []ipvs.Change) bool {
	has := func(op ipvs.Op) bool {
		return slices.ContainsFunc(changes, func(c ipvs.Change) bool { return c.Op == op })
	}
	return has(ipvs.DeleteService) || has(ipvs.SetService) && has(ipvs.DeleteDestination)
}

// Commit commits w with the settings of the flags.
func (o *Options) Commit(ctx context.Context, client *apiclient.Client, w api.Write) (api.WriteResult, error) {
	w.Wait, w.By, w.Message, w.Confirm, w.Force = api.Wait(o.Wait), Caller(), o.Message, o.confirm, o.Force
	w.Cut = o.Cut()
	if w.Replace != nil {
		var end func()
		ctx, end = o.TrackWrite(ctx, client, servicesText(len(w.Replace.Services)))
		defer end()
	}
	return client.Write(ctx, w)
}

// Report prints text, which is the outcome of a committed write, and its warnings.
func (o *Options) Report(cmd *cobra.Command, result api.WriteResult, text string) error {
	if len(result.Leaving) > 0 {
		text += "\n" + LeavingText(result.Leaving) + "; see: ipvs-ha server drained" + ClusterFlags(cmd)
	}
	if result.Changed && o.confirm != 0 {
		text += fmt.Sprintf("\nthe change will be undone in %s, unless you run: ipvs-ha confirm%s", o.confirm, ClusterFlags(cmd))
	}
	err := o.PrintResult(cmd, result, text)
	Warn(cmd, result.Warnings)
	if len(result.Skipped) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "ipvs-ha: did not wait for directors that are unreachable or cannot write: %s\n", strings.Join(result.Skipped, ", "))
	}
	if len(result.Pending) > 0 {
		return &PendingError{result}
	}
	return err
}

// LeavingText says how long deleted servers keep their connections.
func LeavingText(servers []api.LeavingServer) string {
	var texts []string
	for _, s := range servers {
		texts = append(texts, fmt.Sprintf("%s for %s", s.Address.Addr(), s.Delay))
	}

	slices.Sort(texts)
	return "open connections continue to " + shorten.Sentence(slices.Compact(texts), 4, shorten.Of)
}

// ResultFlag adds --output to the flags of a command that changes something.
func (o *Options) ResultFlag(flags *pflag.FlagSet) {
	FormatFlag(flags, &o.Output, "text", "json", "yaml")
}

// PrintResult prints the result of a change: v in JSON or YAML, or text.
func (o *Options) PrintResult(cmd *cobra.Command, v any, text string) error {
	return o.Print(cmd, cmd.OutOrStdout(), o.Output, v, func(out io.Writer) error {
		_, err := fmt.Fprintln(out, text)
		return err
	})
}

// UndoHint returns the end of a line that says how to undo a change.
func UndoHint(cmd *cobra.Command) string {
	return "; to undo this, run: ipvs-ha rollback" + ClusterFlags(cmd)
}

// Outcome returns one line about a committed write.
func Outcome(result api.WriteResult, detail string) string {
	switch {
	case !result.Changed:
		return fmt.Sprintf("no change: revision %d", result.Revision)
	case detail == "" && result.Difference != nil:
		detail = Summary(*result.Difference)
	case detail == "": // the first response was lost, and the repeated one has no difference
		detail = "the table has changed"
	}
	return fmt.Sprintf("revision %d: %s", result.Revision, WithVIPs(detail, result.Difference, result.VIPs))
}

// Summary describes the difference between two tables; it is empty if they are equal.
func Summary(d ipvs.Difference) string {
	var parts []string
	if d.Settings {
		parts = append(parts, "settings changed")
	}
	if d.Added+d.Changed+d.Deleted > 0 {
		services := "services"
		if d.Added == 1 {
			services = "service"
		}
		parts = append(parts, fmt.Sprintf("%d %s added, %d changed, %d deleted", d.Added, services, d.Changed, d.Deleted))
	}
	return strings.Join(parts, ", ")
}

// Caller returns the name of the user, for logs and events.
func Caller() string {
	if sudo := os.Getenv("SUDO_USER"); sudo != "" {
		return sudo
	}
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return ""
}

// EditTries is how many times an edit is tried when other writers change the table between its
// read and its write.
const EditTries = 5
