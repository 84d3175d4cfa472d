package session

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Foresee returns what a proposal, which turns have into want, would do to traffic. If the caller may not ask, it
// returns what follows from the two tables.
func (o *Options) Foresee(cmd *cobra.Command, p api.Proposal, have, want ipvs.Table) (plan api.Plan, err error) {
	p.Cut = o.Cut()
	err = o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		ctx, progress := o.TrackRequests(ctx, "sending the table for a preview", Previewing)
		defer progress.End()
		// An empty proposal comes first: an agent that refuses a large one hangs up before the client has sent it.
		if _, err = client.Plan(ctx, api.Proposal{}); api.KindOf(err) == api.Malformed {
			plan, err = client.Plan(ctx, p)
		}
		return err
	})
	if api.KindOf(err) != api.Forbidden {
		return plan, err
	}

	const reason = "that needs the role operator"
	plan = impact.Of(impact.TableOnly(have), impact.TableOnly(want))
	if !have.Equal(want) && have.Checked() || !impact.Ask(have, want, false).Empty() {
		plan.Warnings = append(plan.Warnings, api.Warning{Code: impact.Unchecked, Message: "new VIPs and the health of servers were not checked: " + reason})
	}
	if p.Replace != nil {
		cutoffs := impact.Cutoffs(have, want)
		found := slices.Repeat([]impact.Seen{{Unknown: reason}}, len(cutoffs))
		plan.Warnings = slices.Concat(plan.Warnings, impact.MissingKeys(have, want, *p.Replace), impact.LostClients(cutoffs, found))
	}
	plan.Warnings = append(plan.Warnings, impact.Uncounted(have, want, reason)...)
	return plan, nil
}

// WarningLines returns a line for each warning.
func WarningLines(prefix string, warnings []api.Warning) string {
	var b strings.Builder
	for _, w := range warnings {
		fmt.Fprintf(&b, "%swarning: %s\n", prefix, source.EscapeLines(w.Message))
	}
	return b.String()
}

// Warn prints the warnings of a committed change.
func Warn(cmd *cobra.Command, warnings []api.Warning) {
	fmt.Fprint(cmd.ErrOrStderr(), WarningLines("ipvs-ha: ", warnings))
}

// NeedsForce reports whether the agent would refuse the change without --force.
func NeedsForce(p api.Plan) bool {
	return slices.ContainsFunc(p.Warnings, func(w api.Warning) bool { return w.Blocks })
}

// WarnsOf reports whether p has a warning with that code.
func WarnsOf(p api.Plan, code string) bool {
	return slices.ContainsFunc(p.Warnings, func(w api.Warning) bool { return w.Code == code })
}

// WithVIPs adds the VIPs to the summary of a change. An added VIP is named only if no service explains it, or if
// another one goes or moves, or a group changes.
func WithVIPs(text string, d *ipvs.Difference, c *api.VIPChange) string {
	if c == nil || len(c.Removed)+len(c.Grouped)+len(c.Ungrouped)+len(c.Groups) == 0 && d != nil && d.Added > 0 || strings.Contains(text, impact.Describe(c)) {
		return text
	}
	return text + "; " + impact.Describe(c)
}
