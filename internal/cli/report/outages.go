package report

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// OutagesCommand returns the command ipvs-ha outages.
func OutagesCommand(o *session.Options) *cobra.Command {
	var f session.Output
	var since string
	cmd := &cobra.Command{
		Use:   "outages [SERVICE]",
		Short: "List when which services failed, for how long, and why",
		Long: `List the outages, oldest first, each with its start, its length, the services that failed and
all its causes. "all" stands for a whole group of VIPs, and "programs" for its tracked
programs. A planned move of less than 2 s is no outage. Anycast groups are not listed.

With SERVICE, list only the outages of that service and those of its whole group. SERVICE is
a name or a key, also of a service that has been deleted, or the port of a program.

An outage counts from the last proof of service, so "at most" may be up to 2 s too long, and
an estimate more. "at least" means that clients may have been refused for longer. "unknown"
means that the record cannot tell whether they were served, as when a director is still down.
A length without a mark is the time for which a service had no server, as in the events.`,
		Example: `  ipvs-ha outages
  ipvs-ha outages web --since 03:00
  ipvs-ha outages tcp://10.9.0.100:443
  ipvs-ha outages --since 7d -o json`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			service, err := askedService(args)
			if err != nil {
				return err
			}
			from, ids, err := readSince(cmd, since)
			if err != nil {
				return err
			}
			if len(ids) > 0 {
				from = time.UnixMicro(ids.Of(""))
			} else if from.IsZero() {
				from = from.Local()
			}
			get := func(client *apiclient.Client, ctx context.Context) (api.Outages, error) {
				all, err := client.Outages(ctx, service)
				all.Outages = slices.DeleteFunc(all.Outages, func(o api.RecordedOutage) bool { return !o.End.IsZero() && o.End.Before(from) })
				return all, err
			}
			return session.Show(o, cmd, &f, get, func(out io.Writer, all api.Outages) error { return printOutages(out, cmd.ErrOrStderr(), all, from) })
		},
	}
	f.Add(cmd, "table", "json", "yaml")
	cmd.Flags().StringVar(&since, "since", "", "leave out what had ended by this `time`: 03:00, 2h, yesterday, 2026-12-24 or an event's id")
	return cmd
}

// askedService returns the name or the key in args, or "" if there is none.
func askedService(args []string) (string, error) {
	if len(args) == 0 {
		return "", nil
	}

	text := withProtocol(args[0])
	if text != "" && !strings.Contains(text, "://") {
		return text, nil
	}
	key, err := session.ParseService(text)
	return key.String(), err
}

// printOutages prints times in the zone of from.
func printOutages(out, errOut io.Writer, all api.Outages, from time.Time) error {
	zoned := func(t time.Time) string { return t.In(from.Location()).Format(session.ZonedTime) }
	w := session.NewColumns(out)
	switch {
	case all.RecordedSince.IsZero():
		fmt.Fprintln(w, "no outages: the record shows no service yet")
	case len(all.Outages) == 0:
		fmt.Fprintln(w, "no outages since", zoned(spans.Later(from, all.RecordedSince)))
	default:
		fmt.Fprintln(w, "START\tLENGTH\tGROUPS\tSERVICES\tSERVED NEXT BY\tCAUSES")
	}
	for _, o := range all.Outages {
		groups := strings.Join(o.Groups, ",")
		row := fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t", zoned(o.Start), outageLength(o), groups, failedServices(o), cmp.Or(o.EndedBy, "-"))
		if len(o.Causes) == 0 {
			o.Causes = []string{"not recorded"}
		}
		for _, cause := range o.Causes {
			fmt.Fprintln(w, row+source.Escape(cause))
			row = "\t\t\t\t\t"
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if !from.IsZero() && from.Before(all.RecordedSince) {
		fmt.Fprintln(errOut, "the record begins at", zoned(all.RecordedSince))
	}
	for _, n := range all.Silent {
		fmt.Fprintf(errOut, "the newest record of %s may be missing: %s\n", n.Node, n.Reason)
	}
	return nil
}

// failedServices names the first services of an outage. -o json has the others.
func failedServices(o api.RecordedOutage) string {
	const most = 4
	var names []string
	for _, s := range o.Services {
		if name := cmp.Or(source.Escape(s.Name), s.Service.String()); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	text := strings.Join(names[:min(len(names), most)], ",")
	switch {
	case o.State == api.PeriodNobody:
		return "all"
	case o.MoreServices && text == "":
		return "many"
	case o.MoreServices:
		return text + " and many more"
	case len(names) > most:
		return fmt.Sprintf("%s and %d more", text, len(names)-most)
	case o.State == api.PeriodUnknown:
		return "-"
	}
	return cmp.Or(text, "programs")
}

func outageLength(o api.RecordedOutage) string {
	length, unit := time.Duration(o.LengthMS)*time.Millisecond, time.Millisecond
	if length > time.Minute {
		unit = time.Second
	} else if length > time.Second {
		unit = 100 * time.Millisecond
	}
	if o.Exact {
		length = length.Round(unit)
	}
	length = (length + unit - 1).Truncate(unit)
	switch {
	case o.State == api.PeriodUnknown && o.End.IsZero():
		return fmt.Sprintf("unknown (0 to %v so far)", length)
	case o.State == api.PeriodUnknown:
		return fmt.Sprintf("unknown (0 to %v)", length)
	case o.End.IsZero():
		return fmt.Sprintf("%v so far", length)
	}
	return spans.Doubt{Estimate: o.Estimate, AtLeast: o.AtLeast, Exact: o.Exact}.Length(length)
}
