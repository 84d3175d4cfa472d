package report

import (
	"fmt"
	"io"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// printMeasurement lists the ports with recent clients, and says what is not measured.
func printMeasurement(out io.Writer, s api.Status) error {
	var gaps []string
	udp, omitted, rows := 0, 0, 0
	w := session.NewColumns(out)
	for _, n := range s.Nodes {
		m := n.Measurement
		switch {
		case n.Role != api.RoleDirector || n.State == api.StateUnreachable:
			continue
		case m == nil: // the agent may not have been restarted since its package was upgraded
			gaps = append(gaps, "clients of "+n.Name+": not measured, because it runs an older release")
			continue
		case m.Obstacle != "":
			gaps = append(gaps, "clients of "+n.Name+": not measured, because "+m.Obstacle)
		}

		udp = max(udp, m.UDPServices)
		omitted = max(omitted, m.OmittedAddresses)
		for _, p := range m.Ports {
			if rows++; rows == 1 {
				fmt.Fprintln(w, "\nPORT\tDIRECTOR\tCLIENTS\tFAILED\tSAMPLED")
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\n", p.Key(), n.Name, p.State, p.Failed, p.Sampled)
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}

	if udp > 0 {
		gaps = append(gaps, fmt.Sprintf("clients of UDP: not measured (services: %d)", udp))
	}
	if omitted > 0 {
		gaps = append(gaps, fmt.Sprintf("clients of further addresses: not measured, because there are too many (addresses: %d)", omitted))
	}
	if len(gaps) > 0 {
		fmt.Fprintln(out)
	}
	return session.PrintLines(out, gaps, func(line string) string { return line })
}
