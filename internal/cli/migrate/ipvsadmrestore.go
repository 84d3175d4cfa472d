package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ipvsadmClear deletes all services after a confirmation. Without a terminal, it refuses.
//
// Old scripts begin with ipvsadm -C, at each boot, to set up one host. In a cluster, the same line would
// interrupt all services on all directors whenever a standby restarts. After the refusal, the rest of such
// a script adds what is missing, so that an unchanged script produces the table that it describes. A first
// start works too, because there is nothing to delete.
func ipvsadmClear(o *session.Options, cmd *cobra.Command) error {
	view, err := o.FetchTable(cmd)
	if err != nil || view.Table.Len() == 0 {
		return err
	}
	if !session.CanAsk(cmd) {
		return tooManyLost(view.Table.Len(), view.Table.Len())
	}
	doc := view.Table.Settings()
	doc.Services = []ipvs.Service{}
	o.Wait, o.Output = string(api.WaitAll), "text"
	return o.ApplyAsking(cmd, api.Write{Replace: &doc})
}

func tooManyLost(lost, all int) error {
	return &ipvsadm.Error{Status: ipvsadm.StatusRefused, Text: fmt.Sprintf(`ipvsadm: -C would take away %d of %d services on all directors, so nothing was changed
to replace the table, run: ipvs-ha import ipvsadm FILE | ipvs-ha apply -f - --allow-deletes %d`, lost, all, lost)}
}

// ipvsadmRestore makes the changes that standard input lists, all at once. Like ipvsadm, it continues
// after a refused change, and returns the exit status of the last one. If any line is invalid, it
// changes nothing.
func ipvsadmRestore(o *session.Options, cmd *cobra.Command) error {
	data, name, err := session.ReadFile(cmd, "-")
	if err != nil {
		return err
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return &ipvsadm.Error{Text: fmt.Sprintf("%s %v\nnothing was changed", name, err), Status: ipvsadm.StatusUsage}
	}
	var lines []ipvsadm.Line
	for line := range ipvsadm.Lines(string(text), ipvsadm.SystemNames(cmd.Context())) {
		err := line.Err
		if err == nil && !changesTable(line.Command.Verb) {
			err = &ipvsadm.Error{Text: fmt.Sprintf("%s does not change the table", line.Command.Verb), Status: ipvsadm.StatusUsage}
		}
		var wrong *ipvsadm.Error
		if errors.As(err, &wrong) {
			return &ipvsadm.Error{Text: line.Mistake(name, err).Error() + "\nnothing was changed", Status: wrong.Status}
		}
		for _, reason := range line.Command.Ineffective {
			fmt.Fprintln(cmd.ErrOrStderr(), line.Mistake(name, errors.New(reason)))
		}
		if v := line.Command.Verb; v == ipvsadm.StartDaemon || v == ipvsadm.StopDaemon {
			explainDaemons(cmd)
			continue
		}
		lines = append(lines, line)
	}
	return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		for try := 1; ; try++ {
			view, err := client.Table(ctx, false)
			if err != nil {
				return err
			}
			lines = slices.DeleteFunc(lines, func(l ipvsadm.Line) bool { return skipsInternal(cmd, l.Command, view.Table) })
			r := restoration{table: view.Table}
			for _, line := range lines {
				r.run(line, name)
			}
			err = r.commit(ctx, cmd, client, view)
			if api.KindOf(err) == api.Conflict && try < session.EditTries {
				continue
			}
			for _, text := range r.said {
				fmt.Fprintln(cmd.ErrOrStderr(), text)
			}
			if err == nil && r.last != nil {
				return r.last
			}
			return err
		}
	})
}

func changesTable(v ipvsadm.Verb) bool {
	switch v {
	case ipvsadm.List, ipvsadm.Save, ipvsadm.Zero, ipvsadm.Restore, ipvsadm.Help, ipvsadm.Version:
		return false
	}
	return true
}

// restoration is the table after some of the lines of ipvsadm -R.
type restoration struct {
	table   ipvs.Table
	cleared bool
	said    []string // messages about refused changes, without the last line's
	last    error    // of the last line
}

func (r *restoration) run(line ipvsadm.Line, name string) {
	if r.last != nil {
		r.said = append(r.said, r.last.Error())
	}
	r.last = nil
	if err := r.apply(line.Command); err != nil {
		r.last = &ipvsadm.Error{Text: line.Mistake(name, err).Error(), Status: ipvsadm.StatusRefused}
	}
}

func (r *restoration) apply(c *ipvsadm.Command) error {
	var change ipvs.Change
	var err error
	switch c.Verb {
	case ipvsadm.Flush:
		doc := r.table.Settings()
		r.cleared = true
		r.table, err = doc.Table()
		return err
	case ipvsadm.SetTimeouts:
		timeouts := c.MergeTimeouts(r.table.Timeouts())
		change = ipvs.Change{Op: ipvs.SetTimeouts, Timeouts: &timeouts}
	default:
		change, err = c.Change(r.table.Service(c.Service.Key))
	}
	if err != nil {
		return err
	}
	next, err := r.table.Apply(change)
	if err == nil {
		r.table = next
	}
	return err
}

// commit replaces the table in view. After -C, the limits for deleted services are those of apply.
func (r *restoration) commit(ctx context.Context, cmd *cobra.Command, client *apiclient.Client, view api.TableView) error {
	if r.table.Equal(view.Table) {
		return nil
	}
	doc := r.table.Document()
	w := api.Write{Replace: &doc, IfRevision: &view.Revision}
	allowance := impact.Allowance(view.Table, r.table, doc)
	switch {
	case !r.cleared: // each deletion has its own line
		w.AllowDeletes = &allowance
	case !fsm.DefaultLossLimit(doc).Allows(view.Table, r.table, nil):
		return tooManyLost(view.Table.Losses(r.table).Total(), view.Table.Len())
	}

	err := writeSilently(ctx, cmd, client, w)
	if refusal, ok := errors.AsType[*ipvsadm.Error](err); ok { // ipvsadm has no --allow-deletes
		refusal.Text = strings.Replace(refusal.Text, impact.AllowanceHint(allowance), "if that is intended, first run ipvs-ha service delete", 1)
	}
	return err
}
