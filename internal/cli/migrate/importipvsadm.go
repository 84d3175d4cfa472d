package migrate

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/private"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// kernelTimeouts are the kernel's default connection timeouts.
var kernelTimeouts = ipvs.Timeouts{TCP: 900, TCPFin: 120, UDP: 300}

func importIpvsadmCommand() *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:   "ipvsadm [FILE]",
		Short: "Convert ipvsadm rules, or this kernel's services, to a table",
		Long: `Convert ipvsadm rules, or this kernel's services, to a table.

FILE contains ipvsadm commands, such as /etc/ipvsadm.rules, the output of ipvsadm -S, or a
shell script; - reads standard input. Without FILE, the command reads the running kernel,
which needs root.

A script is never run. The command evaluates it for the argument start, and fails if the
table depends on something outside the script, such as another file or a program's output.

The command prints the table in the form that apply reads. It needs no agent, and changes
nothing. Standard error lists the lines left out of the table, with the reasons. The exit
status is 1 if a service or a real server is left out, or if FILE sets up nothing.

ipvsadm knows no health checks, so the table has none. A note says so, and another names
the servers of weight 0, which may only have been down.`,
		Example: `  ipvs-ha import ipvsadm > table.yaml
  ipvs-ha import ipvsadm /etc/ipvsadm.rules | ipvs-ha apply -f -`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			var data []byte
			var err error
			name := "kernel"
			if len(args) > 0 {
				data, name, err = session.ReadFile(cmd, args[0])
			} else {
				data, err = kernelRules(cmd.Context())
			}
			if err != nil {
				return err
			}
			if len(args) > 0 && private.Is(args[0]) {
				if err := private.Output(cmd.OutOrStdout(), cmd.ErrOrStderr()); err != nil {
					return err
				}
			}

			im, err := ipvsadm.ReadImport(data, name, ipvsadm.SystemNames(cmd.Context()))
			if im.Taken == 0 && isLdirectord(data) {
				return fmt.Errorf("%s: %s", name, source.LdirectordAdvice)
			}
			if err != nil {
				return err
			}
			for _, note := range im.Notes {
				fmt.Fprintln(cmd.ErrOrStderr(), note)
			}
			if im.Taken == 0 && len(args) > 0 {
				return fmt.Errorf("%s: found no ipvsadm command that sets up a service, so there is no table", name)
			}
			doc := im.Document
			before := len(doc.Services)
			doc.Services = slices.DeleteFunc(doc.Services, func(s ipvs.Service) bool { return s.Key.IsInternal() })
			if left := before - len(doc.Services); left > 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s: left out: services that ipvs-ha directors add themselves (%d)\n", name, left)
			}
			if slices.ContainsFunc(doc.Services, func(s ipvs.Service) bool { return hasListMark(s.Key) }) {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s: the marks from %d to %d stand for port lists, whose ports only ipvs-ha get shows\n", name, ipvs.FirstListMark, ipvs.LastListMark)
			}
			for _, note := range healthNotes(doc.Services) {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s: %s\n", name, note)
			}
			text, err := configs.FormatTable(doc, format)
			if err == nil {
				_, err = cmd.OutOrStdout().Write(text)
			}
			if err == nil && im.LeftOut > 0 {
				err = fmt.Errorf("%s: the table is incomplete; correct or remove the commands that are left out (%d)", name, im.LeftOut)
			}
			return err
		},
	}
	session.FormatFlag(cmd.Flags(), &format, "yaml", "json")
	return cmd
}

// isLdirectord reports whether data is an ldirectord.cf, and not a script with a variable named virtual.
func isLdirectord(data []byte) bool {
	text, _ := textfile.Decode(data) // the import reports the error
	return source.Ldirectord().Match(text) && !bytes.Contains(text, []byte("ipvsadm"))
}

// healthNotes says what a table from ipvsadm lacks if another program has been checking its servers.
func healthNotes(services []ipvs.Service) (notes []string) {
	const maxNamed = 10
	var weightless []string
	servers := 0
	for _, s := range services {
		servers += len(s.Destinations)
		for _, d := range s.Destinations {
			if d.Weight == 0 {
				weightless = append(weightless, fmt.Sprintf("%s in %s", d.Addr, s.Key))
			}
		}
	}
	if servers > 0 {
		notes = append(notes, "the table has no health checks, so a server that fails still gets clients; "+
			`add a line such as "checks: {port: {tcp: {}}}" at the top, and "checks: [port]" to each TCP service (see reference/health.md)`)
	}
	if len(weightless) > 0 {
		notes = append(notes, "these servers have weight 0, and get no new clients: "+shorten.Sentence(weightless, maxNamed, shorten.Of)+
			"; if a program such as ldirectord has set that because they were down, give them their usual weight")
	}
	return notes
}

// kernelRules returns the services, changed timeouts and sync daemons of this host's kernel as ipvsadm
// commands.
func kernelRules(ctx context.Context) ([]byte, error) {
	k, err := dialKernel()
	if err != nil {
		return nil, err
	}
	defer k.Close()
	table, err := k.Table(ctx)
	if err != nil {
		return nil, err
	}
	timeouts, err := k.Timeouts(ctx)
	if err != nil {
		return nil, err
	}
	daemons, err := k.Daemons(ctx)
	if err != nil {
		return nil, err
	}
	var b strings.Builder
	if timeouts != kernelTimeouts {
		ipvsadm.WriteTimeouts(&b, timeouts)
	}
	for _, d := range session.Multicasting(daemons) {
		ipvsadm.WriteDaemon(&b, d)
	}
	if err := ipvsadm.Write(&b, table); err != nil {
		return nil, err
	}
	return []byte(b.String()), nil
}
