package report

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// eventTime is RFC 3339 with milliseconds.
const eventTime = "2006-01-02T15:04:05.000Z07:00"

// EventsCommand returns the command ipvs-ha events.
func EventsCommand(o *session.Options) *cobra.Command {
	var f session.Output
	var query api.EventQuery
	var since string
	var follow bool
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show recent events, such as failovers with their causes",
		Long: `Show recent events of all nodes, oldest first: role changes with their cause, changes
of the table, real servers that fail their checks or return, VIPs and fences that another
program removed, and other hosts that use a VIP.

Timestamps come from the clock of the node that reports the event.
They are in UTC, or in the zone of the time after --since. "ipvs-ha outages" sums up the outages.
-o wide adds raft's term and the duration of each step of a role change.

Each node keeps its newest 1,000 events, even across restarts, and writes every event to
its log. For a node that cannot be reached, the agent shows the events that it has copied.

--follow then prints new events as they happen, until you interrupt it. It reconnects when
the agent restarts, and misses no events. With -o json it prints one event per line.`,
		Example: `  ipvs-ha events
  ipvs-ha events --since 03:00
  ipvs-ha events --follow
  ipvs-ha events --node d1 --limit 20`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			from, ids, err := readSince(cmd, since)
			if err != nil {
				return err
			}
			query.Since = ids
			if !from.IsZero() {
				// The numbers in ids are microseconds, and that of any node counts for all.
				query.Since = api.Position{"_": max(from.UnixMicro()-1, 1)}
			}
			if follow && cmd.Flags().Changed("limit") {
				return session.Usagef("--limit has no effect with --follow; use --since")
			}
			if follow && f.Format == "yaml" {
				return session.Usagef("-o yaml: with --follow, the format must be table, wide or json")
			}
			if follow {
				return followEvents(o, cmd, query, f.Format, from.Location())
			}
			get := func(client *apiclient.Client, ctx context.Context) (api.Events, error) {
				events, err := client.Events(ctx, query)
				events.Events = slices.DeleteFunc(events.Events, func(e api.Event) bool { return e.Time.Before(from) })
				return events, err
			}
			return session.Show(o, cmd, &f, get, func(out io.Writer, events api.Events) error {
				for i, e := range events.Events {
					events.Events[i].Time = e.Time.In(from.Location())
				}
				return printEvents(out, cmd.ErrOrStderr(), events, f.Format == "wide")
			})
		},
	}
	f.Add(cmd, "table", "wide", "json", "yaml")
	cmd.Flags().StringVar(&query.Node, "node", "", "show only the events of this `node` (default all nodes)")
	cmd.Flags().StringVar(&since, "since", "", "show all events from this `time` on, such as 03:00, 2h, yesterday or 2026-12-24, or after this id; -o json shows ids")
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events")
	session.NumberFlag(cmd.Flags(), &query.Limit, "limit", "", api.DefaultEvents, 1, api.MaxEvents, "maximum number of events, 1 to 2000; the newest are shown")
	return cmd
}

func printEvents(out, errOut io.Writer, events api.Events, wide bool) error {
	w := session.NewColumns(out)
	fmt.Fprintln(w, "TIME\tNODE\tEVENT\tCAUSE")
	for _, e := range events.Events {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", e.Time.Format(eventTime), e.Node, e.Kind, eventCause(e, wide))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, n := range events.Silent {
		if slices.ContainsFunc(events.Events, func(e api.Event) bool { return e.Node == n.Node }) {
			fmt.Fprintf(errOut, "the newest events of %s may be missing: %s\n", n.Node, n.Reason)
		} else {
			fmt.Fprintf(errOut, "no events from %s: %s\n", n.Node, n.Reason)
		}
	}
	return nil
}

// eventCause returns the cause of e. wide adds its term and steps.
func eventCause(e api.Event, wide bool) string {
	cause := e.Cause
	if !wide {
		return cause
	}
	if e.Term != 0 {
		cause = fmt.Sprintf("term %d; %s", e.Term, cause)
	}
	if steps := e.StepsText(); steps != "" {
		cause += fmt.Sprintf("; %s (total %d ms)", steps, e.TotalMS)
	}
	return cause
}
