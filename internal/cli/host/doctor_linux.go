package host

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/bundle"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

const maxDoctorWait = 10 * time.Minute

// A diagnosis is the output of doctor.
type diagnosis struct {
	Problems  int          `json:"problems"`  // findings that need attention
	Notes     int          `json:"notes"`     // the other findings
	Unchecked int          `json:"unchecked"` // checks that could not be made
	OK        bool         `json:"ok"`        // the exit status is 0
	Areas     []agent.Area `json:"areas"`
}

// DoctorCommand returns the command ipvs-ha doctor.
func DoctorCommand(o *session.Options) *cobra.Command {
	var f session.Output
	var files session.FileList
	var archive string
	var e agent.Examination
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check this host, the other members and the real servers",
		Long: `Check this host, the ports to and from the other members, the differences between the
nodes, and whether the real servers are prepared. Each finding has its remedy. Run it as
root on each node, before or after the first start. It changes nothing, and contacts only
members and the table's servers.

While no agent runs, doctor listens on the cluster's ports itself. To check them in both
directions before the first start, run it with --wait on all hosts.

--bundle also writes a bug report without secrets.

The exit status is 1 if something needs attention, or if doctor lacks the rights, the
configuration or another node's answer for a check. Notes do not count, nor do checks that
are not possible here or yet.`,
		Example: `  ipvs-ha doctor
  ipvs-ha doctor --wait 2m -f table.yaml
  ipvs-ha doctor --bundle report.tar.gz`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if e.Wait < 0 || e.Wait > maxDoctorWait {
				return session.Usagef("doctor: --wait %s: must be from 0 to 10m", e.Wait)
			}
			e.Config, e.Version, e.Socket = cmp.Or(e.Config, session.DefaultConfig), o.Version, configs.Default().API.Socket
			if socket, local := strings.CutPrefix(os.Getenv("IPVS_HA_API"), "unix://"); local {
				e.Socket = socket
			}
			if len(files) > 0 {
				table, err := o.ReadTable(cmd, files)
				if err != nil {
					return err
				}
				e.Table = &table
			}
			if e.Wait > 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "waiting up to %s for doctor or an agent on the other hosts\n", e.Wait)
			}
			areas, err := agent.Examine(cmd.Context(), e)
			if err != nil {
				return err
			}
			d := diagnose(areas)
			if err := o.Print(cmd, cmd.OutOrStdout(), f.Format, d, d.print); err != nil {
				return err
			}
			if archive != "" {
				if err := writeBundle(cmd.Context(), archive, e, d); err != nil {
					return err
				}
				fmt.Fprintf(cmd.ErrOrStderr(), "wrote %s; it has your addresses and names, so read it before you share it\n", archive)
			}
			if !d.OK {
				return session.ErrAttention
			}
			return nil
		},
	}
	f.Add(cmd, "table", "json", "yaml")
	session.FileFlag(cmd, &files)
	cmd.Flag("file").Usage = "check the real servers of this table `file` instead of the cluster's; may be repeated"
	session.ConfigFlag(cmd, &e.Config)
	session.DurationFlag(cmd.Flags(), &e.Wait, "wait", 0, "wait this long for doctor or an agent on the other hosts, at most 10m")
	cmd.Flags().StringVar(&archive, "bundle", "", "also write a bug report to this new tar.gz `file`")
	return cmd
}

func diagnose(areas []agent.Area) diagnosis {
	d := diagnosis{Areas: areas, OK: true}
	for _, a := range areas {
		for _, f := range a.Findings {
			switch d.OK = d.OK && f.Severity == api.Note; {
			case f.Code == string(fault.Unchecked):
				d.Unchecked++
			case f.Severity == api.Note:
				d.Notes++
			default:
				d.Problems++
			}
		}
	}
	return d
}

func (d diagnosis) print(out io.Writer) error {
	for _, a := range d.Areas {
		if len(a.Findings)+len(a.Facts) == 0 {
			fmt.Fprintf(out, "%-14s ok\n", a.Name)
		}
		name := a.Name
		for _, fact := range a.Facts {
			fmt.Fprintf(out, "%-14s %s\n", name, fact)
			name = ""
		}
		for _, f := range a.Findings {
			label := string(f.Severity)
			if f.Code == string(fault.Unchecked) {
				label = "not checked"
			}
			fmt.Fprintf(out, "%-14s %s: %s\n", name, label, f.Cause())
			if name = ""; f.Remedy != "" {
				fmt.Fprintf(out, "%-14s   remedy: %s\n", "", f.Remedy)
			}
		}
	}
	if !d.OK && d.Problems == 0 {
		fmt.Fprintln(out, "\nthe exit status is 1 because some checks could not be made, as when another node is down")
	}
	_, err := fmt.Fprintf(out, "\nproblems: %d, notes: %d, not checked: %d\n", d.Problems, d.Notes, d.Unchecked)
	return err
}

func writeBundle(ctx context.Context, path string, e agent.Examination, d diagnosis) error {
	if cfg, err := configs.Load(e.Config); err == nil {
		e.Socket = cfg.API.Socket
	}
	client := apiclient.NewClient("unix://" + e.Socket)
	defer client.Close()
	return bundle.Write(ctx, path, bundle.Sources{Version: session.VersionText(e.Version), Findings: d, Config: e.Config, Agent: client})
}
