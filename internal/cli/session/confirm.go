package session

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/screen"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/tablediff"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// MaxPlanShown is the number of lines of a plan that are shown with a question. Longer
// plans would scroll off the screen.
const MaxPlanShown = 100

// ErrDeclined reports that the user did not confirm.
var ErrDeclined = errors.New("nothing was changed")

// CanAsk reports whether a user can see and answer a question: both standard input and
// standard output must be terminals. A table on standard input leaves no way to answer,
// and captured output should not contain questions.
func CanAsk(cmd *cobra.Command) bool {
	return IsTerminal(cmd.InOrStdin()) && IsTerminal(cmd.OutOrStdout())
}

// IsTerminal reports whether an input or an output is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	conn, err := f.SyscallConn()
	if err != nil {
		return false
	}
	terminal := false
	err = conn.Control(func(fd uintptr) { terminal = screen.IsTerminal(fd) })
	return err == nil && terminal
}

// Ask prints question and reports whether the answer is yes. If ctx ends first, for example
// by Ctrl-C, the answer is no.
func Ask(ctx context.Context, cmd *cobra.Command, question string) bool {
	fmt.Fprintf(cmd.OutOrStdout(), "%s [y/N] ", question)
	answer := make(chan string, 1)
	go func() { // a read from a terminal cannot be cancelled
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n') // end of input means no
		answer <- line
	}()
	select {
	case line := <-answer:
		if !strings.HasSuffix(line, "\n") {
			fmt.Fprintln(cmd.OutOrStdout())
		}
		word := strings.ToLower(strings.TrimSpace(line))
		return word == "y" || word == "yes"
	case <-ctx.Done():
		fmt.Fprintln(cmd.OutOrStdout())
		return false
	}
}

// ApplyAsking shows the changes that the new table in w makes, asks for confirmation, and
// applies exactly these changes. If another writer changes the table first, it asks again,
// unless the plan stays the same.
func (o *Options) ApplyAsking(cmd *cobra.Command, w api.Write) error {
	defer o.Progress.Erase()
	o.Progress.Show("checking " + servicesText(len(w.Replace.Services)))
	if _, err := w.Replace.Table(); err != nil {
		return err
	}
	agreed := ""
	for try := 1; ; try++ {
		view, err := o.FetchTable(cmd)
		if err != nil {
			return err
		}
		o.Progress.Show(Comparing)
		seen := *w.Replace
		seen.Checks = withheld.AsSeen(seen.Checks, view.Table.Checks()) // a limited token's file may repeat the checks of others
		want, err := w.Only.Replace(view.Table, seen)
		if err != nil {
			return fmt.Errorf("a change of only %s %w", w.Only, err)
		}
		shown := w
		if w.IfRevision == nil {
			shown.IfRevision = &view.Revision
		}
		foreseen, err := o.Foresee(cmd, api.Proposal{Replace: w.Replace, Only: w.Only}, view.Table, want)
		if err != nil {
			return err
		}
		if NeedsForce(foreseen) && !o.Force {
			return errors.New(WarningLines("", foreseen.Warnings) + "nothing was changed; to make the change anyway, add --force")
		}
		o.Progress.Show(Comparing)
		deleted := impact.Deleted(view.Table, want)
		lost, allowance := deleted.Total(), impact.Allowance(view.Table, want, *w.Replace)
		isAllowed := w.AllowDeletes != nil && *w.AllowDeletes >= allowance
		if missing := impact.MissingKeys(view.Table, want, *w.Replace); len(missing) > 0 && !isAllowed {
			return impact.NeedsAllowance(missing, allowance)
		}
		if w.AllowDeletes != nil && !isAllowed && WarnsOf(foreseen, impact.HasClients) { // a given limit also binds the answer
			isOther := func(w api.Warning) bool { return w.Code != impact.HasClients }
			return impact.NeedsAllowance(slices.DeleteFunc(foreseen.Warnings, isOther), allowance)
		}
		if w.AllowDeletes == nil {
			shown.AllowDeletes = &allowance
		}
		// Do not ask about a table that the agent will refuse.
		if *shown.IfRevision == view.Revision && *shown.AllowDeletes >= lost {
			plan, question := planQuestion(view, want, deleted, foreseen)
			o.Progress.Erase()
			if o.Target != "" {
				question = "cluster " + o.Target + ", " + question
			}
			if plan != "" && plan != agreed {
				if agreed != "" {
					fmt.Fprintln(cmd.OutOrStdout(), "Another change to the table was committed first. The new plan is:")
				}
				fmt.Fprint(cmd.OutOrStdout(), o.Paint(cmd, FirstLines(plan, MaxPlanShown)), WarningLines("", foreseen.Warnings))
				if !Ask(cmd.Context(), cmd, question) {
					return ErrDeclined
				}
				agreed, try = plan, 1
			}
		}
		err = o.Write(cmd, shown, "")
		if api.KindOf(err) != api.Conflict || w.IfRevision != nil || try == EditTries {
			return err
		}
	}
}

// planQuestion returns the changes from the table in view to want, and the question that
// asks for confirmation. The plan is empty if no confirmation is needed: nothing changes,
// or the current table is empty and no other host has a VIP.
func planQuestion(view api.TableView, want ipvs.Table, lost impact.Deletions, foreseen api.Plan) (plan, question string) {
	if view.Table.Equal(ipvs.Table{}) && !WarnsOf(foreseen, impact.InUse) {
		return "", ""
	}
	var b strings.Builder
	difference := tablediff.Print(&b, view.Table, want)
	question = fmt.Sprintf("revision %d: %s\n", view.Revision, WithVIPs(Summary(difference), &difference, foreseen.VIPs))
	if lost.Total() > 0 {
		question += fmt.Sprintf("This removes %s. ", lost.Of(view.Table.Len()))
	}
	return b.String(), question + "Apply?"
}

// FirstLines returns at most limit lines of text, and a note if there are more.
func FirstLines(text string, limit int) string {
	lines := strings.SplitAfter(text, "\n")
	if n := len(lines) - 1; n > limit { // SplitAfter returns an empty string after the last line
		return strings.Join(lines[:limit], "") + fmt.Sprintf("... and %d more lines; to see all, run: ipvs-ha plan\n", n-limit)
	}
	return text
}
