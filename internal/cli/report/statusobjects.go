package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// Limits that keep status short, and within 80 columns. -o wide has none.
const (
	statusRows   = 6  // VIPs, and tracked objects
	trackedWidth = 40 // the name of a tracked object
	nodesWidth   = 28 // a list of nodes
)

// printHeld prints the VIPs with their holders, first those that do not have exactly one.
func printHeld(out io.Writer, s api.Status, wide bool) error {
	if len(s.VIPs) == 0 {
		return nil
	}
	anycast := func(v api.VIPState) bool {
		return v.Group != "" && !slices.ContainsFunc(s.Groups, func(g api.GroupSummary) bool { return g.Name == v.Group && g.OneOwner })
	}
	held := func(v api.VIPState) bool { return len(v.Holders) == 1 || anycast(v) && len(v.Holders) > 0 }
	group := func(string) string { return "" }
	if slices.ContainsFunc(s.Groups, func(g api.GroupSummary) bool { return g.OneOwner }) {
		group = func(name string) string { return "\t" + cmp.Or(name, api.DefaultGroup) }
	}
	list := slices.SortedStableFunc(slices.Values(s.VIPs), func(a, b api.VIPState) int { return falseFirst(held(a), held(b)) })
	if !wide {
		list = list[:min(len(list), statusRows)]
	}

	// While a VIP waits, another program serves it. The fault names only the first such VIP.
	unheld := "nobody"
	if slices.ContainsFunc(s.Faults, func(f api.Fault) bool { return f.Code == string(fault.VIPWaits) }) {
		unheld = "no agent yet"
	}

	w := session.NewColumns(out)
	fmt.Fprintln(w, "\nVIP"+group("GROUP")+"\tSERVED BY")
	for _, v := range list {
		text := cmp.Or(session.Holders(v), unheld)
		if anycast(v) && held(v) { // the table of groups names the directors
			text = "group " + v.Group
		} else if len(text) > nodesWidth && !wide {
			text = fmt.Sprintf("%d directors; %d unknown", len(v.Holders)+len(v.Reserve), len(v.Unknown))
		}
		fmt.Fprintf(w, "%s\t%s\n", session.PrefixText(v.Address)+group(v.Group), text)
	}
	more := s.VIPCount - len(list)
	for _, g := range s.Groups {
		more += g.VIPCount
	}
	if more > 0 {
		fmt.Fprintf(w, "and %d more; see: ipvs-ha vip list\n", more)
	}
	return w.Flush()
}

func falseFirst(a, b bool) int { return strings.Compare(session.YesNo(a), session.YesNo(b)) }

// A trackedObject is an entry of "track" with the nodes that have it, by its state there.
type trackedObject struct {
	name  string
	nodes map[string][]string

	// remedies has one element for each node. It is empty where the check has passed, or a fault gives the remedy.
	remedies []string
}

// The states of a primary's check and of an optional one where they fail, which is no fault.
const onReplica, unmet = "replica", "not met (optional)"

// notNeeded is api.TrackedIdle for people.
const notNeeded = "idle (owner only)"

// The states of an idle entry whose program is not as it should be on a standby.
const notReady, secondCopy = "not ready", "second copy"

var trackedStates = []string{api.TrackedFailing, api.TrackedUnknown, notReady, secondCopy, api.TrackedPassing, onReplica, unmet, notNeeded}

// trackedObjects returns the objects of all nodes, first those that fail somewhere.
func trackedObjects(nodes []api.NodeStatus) (list []trackedObject) {
	for _, n := range nodes {
		for _, t := range n.Track {
			name, state := strings.TrimSpace(t.Kind+" "+strings.TrimPrefix(t.Name, t.Kind+" ")), t.State
			if !t.Groups.IsZero() {
				name += " (" + api.GroupsText(t.Groups.List()) + ")"
			}
			remedy := ""
			if t.Primary && state == api.TrackedFailing {
				state, remedy = onReplica, t.Remedy
			} else if t.Optional && state == api.TrackedFailing {
				state, remedy = unmet, t.Remedy
			} else if t.Unready {
				state = notReady
			} else if t.SecondCopy {
				state = secondCopy
			} else if state == api.TrackedIdle {
				state = notNeeded
			} else if !slices.Contains(trackedStates, state) { // another release
				state = api.TrackedUnknown
			}
			i := slices.IndexFunc(list, func(o trackedObject) bool { return o.name == name })
			if i < 0 {
				i, list = len(list), append(list, trackedObject{name: name, nodes: map[string][]string{}})
			}
			list[i].remedies = append(list[i].remedies, remedy)
			if !slices.Contains(list[i].nodes[state], n.Name) { // two entries may differ only in their arguments
				list[i].nodes[state] = append(list[i].nodes[state], n.Name)
			}
		}
	}
	worst := func(o trackedObject) int {
		return slices.IndexFunc(trackedStates, func(state string) bool { return o.nodes[state] != nil })
	}
	slices.SortStableFunc(list, func(a, b trackedObject) int { return cmp.Compare(worst(a), worst(b)) })
	return list
}

// printTracked prints the tracked objects, and the nodes on which they pass or fail. The faults give the causes.
func printTracked(out io.Writer, nodes []api.NodeStatus, wide bool) error {
	list := trackedObjects(nodes)
	if len(list) == 0 {
		return nil
	}
	w := session.NewColumns(out)
	fmt.Fprintln(w, "\nTRACKED\tSTATE\tNODES")
	for i, o := range list {
		if i == statusRows && !wide {
			fmt.Fprintf(w, "and %d more; see: ipvs-ha status -o wide\n", len(list)-i)
			break
		}
		if name := []rune(o.name); len(name) > trackedWidth && !wide { // URLs and paths differ at their end
			o.name = string(name[:trackedWidth/2-2]) + "..." + string(name[len(name)-trackedWidth/2+1:])
		}
		for _, state := range trackedStates {
			for _, row := range wrapList(o.nodes[state], nodesWidth) {
				fmt.Fprintf(w, "%s\t%s\t%s\n", o.name, state, row)
				o.name, state = "", ""
			}
		}
	}
	// A replica never passes, and is right. So the advice needs the word of all directors.
	silent := slices.ContainsFunc(nodes, func(n api.NodeStatus) bool { return n.Role == api.RoleDirector && n.State == api.StateUnreachable })
	if i := slices.IndexFunc(list, func(o trackedObject) bool { return !slices.Contains(o.remedies, "") }); i >= 0 && !silent {
		fmt.Fprintf(w, "%s passes nowhere; %s\n", list[i].name, list[i].remedies[0])
	}
	return w.Flush()
}

// wrapList joins items with commas, in rows of about that width.
func wrapList(items []string, width int) (rows []string) {
	for _, item := range items {
		last := len(rows) - 1
		switch {
		case last < 0:
			rows = append(rows, item)
		case len(rows[last])+len(", ")+len(item) > width:
			rows[last] += ","
			rows = append(rows, item)
		default:
			rows[last] += ", " + item
		}
	}
	return rows
}
