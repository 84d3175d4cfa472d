package report

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// TimingCommand returns the command ipvs-ha timing.
func TimingCommand(o *session.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "timing",
		Short: "Find the quickest failover that the hosts and the network allow",
		Args:  cobra.NoArgs,
		RunE:  session.RequireSubcommand,
	}
	cmd.AddCommand(timingCheckCommand(o))
	return cmd
}

func timingCheckCommand(o *session.Options) *cobra.Command {
	var f session.Output
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Show which profiles the hosts and the network can sustain",
		Long: `Show which profiles (cluster.profile) the hosts and the network can sustain, and what each
node has measured: how late a timer was and how long a lease renewal took, both at
worst in the last ten minutes, and the average time of a write to the data directory. Run
the command after a few minutes of normal load.`,
		Example: "  ipvs-ha timing check",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return session.Show(o, cmd, &f, (*apiclient.Client).Status, func(out io.Writer, s api.Status) error { return printTiming(out, s.Nodes) })
		},
	}
	f.Add(cmd, "table")
	return cmd
}

func printTiming(out io.Writer, nodes []api.NodeStatus) error {
	w := session.NewColumns(out)
	fmt.Fprintln(w, "PROFILE\tLEASE\tIN USE\tFITS\tOBSTACLE")
	for _, name := range timing.Names {
		profile, err := timing.ByName(name)
		if err != nil {
			return err
		}
		used, obstacle := false, ""
		for _, n := range nodes {
			if n.Pace == nil {
				continue
			}
			used = used || microseconds(n.Pace.Lease) == profile.Lease
			if err := profile.Fits(paceOf(*n.Pace)); err != nil && obstacle == "" {
				obstacle = n.Name + ": " + err.Error()
			}
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", name, profile.Lease, session.YesNo(used), session.YesNo(obstacle == ""), session.OrDash(obstacle))
	}
	fmt.Fprintln(w, "\nNODE\tTICK\tLATE TIMER\tRENEWAL\tDISK WRITE")
	for _, n := range nodes {
		if n.Pace == nil {
			fmt.Fprintf(w, "%s\t-\t-\t-\t-\n", n.Name)
			continue
		}
		p := paceOf(*n.Pace)
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", n.Name, p.Tick, measured(p.Timers), measured(p.Grants), measured(p.Write))
	}

	for _, n := range nodes {
		for _, f := range n.Faults {
			if f.Code == string(fault.Stretched) {
				fmt.Fprintf(w, "\nOn %s, %s.\n", n.Name, f.Message)
			}
		}
	}
	return w.Flush()
}

func microseconds(n int64) time.Duration { return time.Duration(n) * time.Microsecond }

func paceOf(p api.Pace) timing.Pace {
	return timing.Pace{Tick: microseconds(p.Tick), Timers: microseconds(p.Timers), Grants: microseconds(p.Grants), Write: microseconds(p.Write)}
}

// measured returns d for display, or "-" if nothing was measured.
func measured(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return d.Round(100 * time.Microsecond).String()
}
