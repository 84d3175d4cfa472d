package cli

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
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// pendingError reports a write that is committed but not yet in every kernel.
type pendingError struct{ result api.WriteResult }

func (e *pendingError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "ipvs-ha: revision %d is committed, but not yet in every kernel:\n", e.result.Revision)
	for _, p := range e.result.Pending {
		fmt.Fprintf(&b, "  %s: %s\n", p.Node, strings.ReplaceAll(p.Reason, "\n", "\n    "))
	}
	return b.String()
}

// writeFlags adds the flags of all commands that change the table.
func writeFlags(cmd *cobra.Command, o *options) {
	choiceFlag(cmd.PersistentFlags(), &o.wait, "wait", "", "kernels to wait for: all (of every reachable director), leader or none", string(api.WaitAll), string(api.WaitLeader), string(api.WaitNone))
	o.resultFlag(cmd.PersistentFlags())
	cmd.PersistentFlags().StringVarP(&o.message, "message", "m", "", "reason, shown in the history, at most 256 bytes")
	cmd.PersistentFlags().BoolVar(&o.force, "force", false, "accept a VIP or a route that no director can take, that would cut off a node, or that a replica could serve")
}

// changeFlags adds writeFlags, and the flag for changes that the cluster undoes unless confirmed.
func changeFlags(cmd *cobra.Command, o *options) {
	writeFlags(cmd, o)
	cmd.PersistentFlags().Var((*confirmValue)(&o.confirm), "confirm", "undo the change after this time, unless you run ipvs-ha confirm; 1s to 24h")
}

// write commits w and prints the outcome: detail or, if that is empty, the number of
// changed services.
func (o *options) write(cmd *cobra.Command, w api.Write, detail string) error {
	return o.withClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		return o.writeWith(ctx, cmd, client, w, detail)
	})
}

func (o *options) writeWith(ctx context.Context, cmd *cobra.Command, client *apiclient.Client, w api.Write, detail string) error {
	result, err := o.commit(ctx, client, w)
	if err != nil {
		return err
	}

	text := outcome(result, detail)
	if result.Changed && deletesUnnamed(w.Changes) {
		text += undoHint(cmd)
	}
	return o.report(cmd, result, text)
}

// deletesUnnamed reports whether an edit deletes servers that the operator has not named: with their service, or by a new list.
func deletesUnnamed(changes []ipvs.Change) bool {
	has := func(op ipvs.Op) bool {
		return slices.ContainsFunc(changes, func(c ipvs.Change) bool { return c.Op == op })
	}
	return has(ipvs.DeleteService) || has(ipvs.SetService) && has(ipvs.DeleteDestination)
}

// commit commits w with the settings of the flags.
func (o *options) commit(ctx context.Context, client *apiclient.Client, w api.Write) (api.WriteResult, error) {
	w.Wait, w.By, w.Message, w.Confirm, w.Force = api.Wait(o.wait), caller(), o.message, o.confirm, o.force
	if w.Replace != nil {
		var end func()
		ctx, end = o.trackWrite(ctx, client, servicesText(len(w.Replace.Services)))
		defer end()
	}
	return client.Write(ctx, w)
}

// report prints text, which is the outcome of a committed write, and its warnings.
func (o *options) report(cmd *cobra.Command, result api.WriteResult, text string) error {
	if result.Changed && o.confirm != 0 {
		text += fmt.Sprintf("\nthe change will be undone in %s, unless you run: ipvs-ha confirm%s", o.confirm, clusterFlags(cmd))
	}
	err := o.printResult(cmd, result, text)
	warn(cmd, result.Warnings)
	if len(result.Skipped) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "ipvs-ha: did not wait for unreachable directors: %s\n", strings.Join(result.Skipped, ", "))
	}
	if len(result.Pending) > 0 {
		return &pendingError{result}
	}
	return err
}

// resultFlag adds --output to the flags of a command that changes something.
func (o *options) resultFlag(flags *pflag.FlagSet) {
	formatFlag(flags, &o.output, "text", "json", "yaml")
}

// printResult prints the result of a change: v in JSON or YAML, or text.
func (o *options) printResult(cmd *cobra.Command, v any, text string) error {
	return o.print(cmd, cmd.OutOrStdout(), o.output, v, func(out io.Writer) error {
		_, err := fmt.Fprintln(out, text)
		return err
	})
}

func undoHint(cmd *cobra.Command) string {
	return "; to undo this, run: ipvs-ha rollback" + clusterFlags(cmd)
}

// outcome returns one line about a committed write.
func outcome(result api.WriteResult, detail string) string {
	switch {
	case !result.Changed:
		return fmt.Sprintf("no change: revision %d", result.Revision)
	case detail == "" && result.Difference != nil:
		detail = summary(*result.Difference)
	case detail == "": // the first response was lost, and the repeated one has no difference
		detail = "the table has changed"
	}
	return fmt.Sprintf("revision %d: %s", result.Revision, withVIPs(detail, result.Difference, result.VIPs))
}

// summary describes the difference between two tables; it is empty if they are equal.
func summary(d ipvs.Difference) string {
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

// caller returns the name of the user, for logs and events.
func caller() string {
	if sudo := os.Getenv("SUDO_USER"); sudo != "" {
		return sudo
	}
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return ""
}

// editTries is how many times an edit is tried when other writers change the table between its
// read and its write.
const editTries = 5
