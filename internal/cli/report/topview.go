package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/screen"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// topFaults is the number of cluster faults that top shows.
const topFaults = 4

// topGroupRows is the number of lines that top spends on the groups.
const topGroupRows = 8

// A focus is what the user of top wants to see.
type focus struct {
	order    api.ServicesOrder
	selected ipvs.ServiceKey // its servers are shown; zero: the first service
}

// A sight is the state of the cluster at one moment.
type sight struct {
	of       focus
	status   api.Status
	services api.ServicesReport
	servers  []api.DestinationState // of the selected service
	err      error                  // why other fields are empty
}

// find returns the index of the service with that key, or 0 if there is none.
func (s sight) find(key ipvs.ServiceKey) int {
	return max(slices.IndexFunc(s.services.Services, func(one api.ServiceState) bool { return one.Service == key }), 0)
}

// A topView is what top shows.
type topView struct {
	focus
	sight
}

// show replaces the sight. If the agent does not answer, the old one stays, with the error.
func (t *topView) show(next sight) {
	if next.err != nil && next.status.Cluster == "" {
		t.err = next.err
		return
	}
	t.sight = next
}

// press handles a key. It reports whether the user quits.
func (t *topView) press(key string) (quit bool) {
	list := t.services.Services
	move := 0
	switch key {
	case "q":
		return true
	case "s":
		orders := []api.ServicesOrder{api.OrderConnections, api.OrderBytes, api.OrderTrouble}
		t.order = orders[(slices.Index(orders, t.order)+1)%len(orders)]
	case "k", "\x1b[A":
		move = -1
	case "j", "\x1b[B":
		move = 1
	}
	if move != 0 && len(list) > 0 {
		t.selected = list[min(max(t.find(t.selected)+move, 0), len(list)-1)].Service
		t.servers = nil // until the next sight
	}
	return false
}

// lines returns the text of the view: its head, the rows of its table with the column names first,
// and the index of the selected service's row. width is that of the terminal; 0: there is none.
func (t *topView) lines(now time.Time, width int) (head, table []string, selected int) {
	head = headlines(t.status)
	head = head[:min(len(head), 1+topFaults)]
	faults := slices.DeleteFunc(t.status.NeedsAttention(), func(f api.Fault) bool { return f.Severity == api.Outage }) // in the headline
	for _, f := range faults[:min(len(faults), topFaults)] {
		head = append(head, fmt.Sprintf("%s: %s", f.Severity, f))
	}
	if more := len(faults) - topFaults; more > 0 {
		head = append(head, fmt.Sprintf("and %d more; see: ipvs-ha status", more))
	}
	if t.err != nil {
		head = append(head, "ipvs-ha: "+strings.ReplaceAll(session.ErrorText(t.err), "\n", "; "))
	}
	if len(t.status.Groups) > 0 {
		var groups strings.Builder
		_ = printGroups(&groups, t.status) // never fails
		rows := strings.Split(strings.TrimSuffix(groups.String(), "\n"), "\n")
		if len(rows) > topGroupRows {
			rows = append(rows[:topGroupRows-1], "and more; see: ipvs-ha status")
		}
		head = append(append(head, ""), rows...)
	}
	if t.status.Services == 0 && len(t.services.Services) == 0 {
		return append(head, ""), t.nodeRows(), 0
	}
	order := map[api.ServicesOrder]string{
		api.OrderConnections: "most connections first", api.OrderBytes: "most bytes first", api.OrderTrouble: "faults first",
	}[t.order]
	head = append(head, "", session.ServicesSummary(t.services, now)+"; "+order, "")
	rows, reasons, marked := t.serviceRows()
	table, selected = withFaults(rows, reasons, marked, width)
	return head, table, selected
}

// nodeRows returns the table of a cluster without services: its nodes, VIPs and tracked checks.
func (t *topView) nodeRows() []string {
	var text strings.Builder // never fails
	w := session.NewColumns(&text)
	printNodes(w, t.status)
	_ = w.Flush()
	_ = printHeld(&text, t.status, false)
	_ = printTracked(&text, t.status.Nodes, false)
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
}

// serviceRows returns the table of services in rows of equal width, the last column apart, and the index of the selected row.
func (t *topView) serviceRows() (rows, faults []string, selected int) {
	faults = []string{"FAULT"}
	var text strings.Builder // never fails
	w := session.NewColumns(&text)
	fmt.Fprintln(w, "  SERVICE\tNAME\tSERVERS\tOPEN\tCONN/S\tIN/S\tOUT/S\t")
	marked := t.find(t.selected)
	for i, s := range t.services.Services {
		mark := " "
		if i == marked {
			mark = ">"
		}
		fmt.Fprintf(w, "%s %s\t%s\t%s\t%d\t%d\t%s\t%s\t\n", mark, s.Service, session.OrDash(s.Name), s.States.String(), s.Open,
			s.ConnectionsPerSecond, session.BytesText(s.IncomingBytesPerSecond), session.BytesText(s.OutgoingBytesPerSecond))
		faults = append(faults, source.Escape(s.Fault))
		if i != marked {
			continue
		}
		for _, d := range t.busiest() {
			fmt.Fprintf(w, "    %s\t%s\t%s\t%d\t%d\t%s\t%s\t\n", d.Address, session.OrDash(d.Name), session.StateText(d.State, d.ServerPhase, d.Serving, d.Backup), d.Active,
				d.ConnectionsPerSecond, session.BytesText(d.IncomingBytesPerSecond), session.BytesText(d.OutgoingBytesPerSecond))
			faults = append(faults, source.Escape(d.Reason))
		}
	}
	_ = w.Flush()
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n"), faults, marked + 1
}

// withFaults puts the faults beside their rows if all fit in width, and otherwise below them. It returns the new
// index of the marked row.
func withFaults(rows, faults []string, marked, width int) (table []string, selected int) {
	const indent = "      "
	beside := width <= len(indent) || !slices.ContainsFunc(faults, func(f string) bool { return len(rows[0])+len(f) > width })
	for i, fault := range faults {
		if i == marked {
			selected = len(table)
		}
		if beside {
			table = append(table, strings.TrimRight(rows[i]+fault, " "))
			continue
		}
		table = append(table, strings.TrimRight(rows[i], " "))
		if i > 0 && fault != "" {
			for _, line := range screen.Wrap([]string{fault}, width-len(indent)) {
				table = append(table, indent+line)
			}
		}
	}
	return table, selected
}

// busiest returns the servers of the selected service in the order of the view.
func (t *topView) busiest() []api.DestinationState {
	return slices.SortedStableFunc(slices.Values(t.servers), func(a, b api.DestinationState) int {
		switch t.order {
		case api.OrderConnections:
			return cmp.Compare(b.ConnectionsPerSecond, a.ConnectionsPerSecond)
		case api.OrderBytes:
			return cmp.Compare(b.IncomingBytesPerSecond+b.OutgoingBytesPerSecond, a.IncomingBytesPerSecond+a.OutgoingBytesPerSecond)
		}
		return cmp.Compare(min(a.Serving, 1), min(b.Serving, 1)) // those without new connections first
	})
}
