package status

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// This file compares the directors' firewalls. Only the status has the result, so no rank or failback can depend on it.

// maxClosedPorts is the number of a director's closed ports that have a fault of their own.
const maxClosedPorts = 10

// A wall is what one member has said about its firewall. Witnesses say nothing.
type wall struct {
	closed []firewall.Closure
	// uses has what the member serves of the ports that others close.
	uses []firewall.Use
	// failure says why it has not answered that.
	failure error
}

// closures asks m which ports its firewall closes. If it does not answer, neither does its report.
func (r *Reporter) closures(ctx context.Context, m cluster.Member) []firewall.Closure {
	if m.Witness || m.Waiting != "" || !m.Local && reply.NoContact(r.node.State(), m) {
		return nil
	}
	list, _ := peers.Call[[]firewall.Closure](ctx, r.node, m.ID, peers.Closures, nil)
	return list
}

// askOwners fills in the uses of walls. It asks nobody if all directors close the same ports.
func (r *Reporter) askOwners(ctx context.Context, members []cluster.Member, nodes []api.NodeStatus, walls []wall) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()

	var wg sync.WaitGroup
	for i, m := range members {
		if asked := closedElsewhere(walls, i); len(asked) > 0 && (nodes[i].Serving != nil || nodes[i].ServesGroups()) {
			wg.Go(func() {
				walls[i].uses, walls[i].failure = peers.Call[[]firewall.Use](ctx, r.node, m.ID, peers.Uses, asked)
			})
		}
	}
	wg.Wait()
}

// closedElsewhere returns the ports that other members close, and the one with that index does not.
func closedElsewhere(walls []wall, index int) (list []ipvs.ServiceKey) {
	known := map[ipvs.ServiceKey]bool{}
	for _, c := range walls[index].closed {
		known[c.Ports] = true
	}

	for i := range walls {
		for _, c := range walls[i].closed {
			if !known[c.Ports] && len(list) < firewall.MaxClosures {
				known[c.Ports] = true
				list = append(list, c.Ports)
			}
		}
	}
	return list
}

// compareFirewalls adds to each director's faults the ports that it closes, and that another one serves.
func compareFirewalls(nodes []api.NodeStatus, walls []wall, table ipvs.Table) {
	for i, w := range walls {
		var list []api.Fault
		if w.failure != nil && !peers.IsUnknown(w.failure) { // a director whose kernel is in memory has no firewall
			f := reply.Fault(fault.StandbyPortClosed, "has not said whether it serves the ports that other directors close: "+w.failure.Error())
			f.Severity, f.Remedy = api.Note, "check again in a moment"
			list = append(list, f)
		}

		named := map[ipvs.ServiceKey]bool{}
		for _, c := range w.closed {
			owner, use := userOf(c, nodes, walls)
			if owner == "" || named[use.Port] || nodes[i].State == api.StateUnreachable {
				continue
			}
			named[use.Port] = true

			f := closedPort(nodes[i].Name, c, owner, use)
			if len(table.Groups()) > 0 {
				f.Groups = ipvs.GroupNamesOf(table.GroupName(f.Address))
			}
			if !slices.ContainsFunc(nodes[i].Faults, func(own api.Fault) bool { return tellsOf(own, use.Port) && rank(own) <= rank(f) }) {
				list = append(list, f)
			}
		}

		slices.SortStableFunc(list, func(a, b api.Fault) int { return cmp.Compare(rank(a), rank(b)) })
		if more := len(list) - maxClosedPorts; more > 0 {
			list = list[:maxClosedPorts]
			last := &list[maxClosedPorts-1]
			last.Object, last.More = shorten.AndMore(last.Object, more+1), more
		}
		nodes[i].Faults = append(nodes[i].Faults, list...)
	}
}

// userOf returns the name of a director that serves a port of c, or "". An anycast address has several, and one that
// knows of clients comes first.
func userOf(c firewall.Closure, nodes []api.NodeStatus, walls []wall) (name string, use firewall.Use) {
	for i, w := range walls {
		for _, u := range w.uses {
			if u.Asked == c.Ports && (name == "" || use.Basis == firewall.Unknown && u.Basis != firewall.Unknown) {
				name, use = nodes[i].Name, u
			}
		}
	}
	return name, use
}

// tellsOf reports whether a director's own fault already says that its firewall closes a port.
func tellsOf(f api.Fault, port ipvs.ServiceKey) bool {
	if f.Code != string(fault.Firewall) && f.Code != string(fault.VIPPortsClosed) || f.Spares(port) {
		return false
	}
	return f.Address == port.Addr || f.Service == port || f.Service.Covers(port.Protocol, netip.AddrPortFrom(port.Addr, port.Port))
}

// closedPort words the fault of the named director, which closes a port that owner serves.
func closedPort(name string, c firewall.Closure, owner string, use firewall.Use) api.Fault {
	port := fmt.Sprint("port ", use.Port.Port)
	if use.Port.Port == 0 {
		port = "the service"
	}
	f := reply.Fault(fault.StandbyPortClosed, fmt.Sprintf("%s; %s is open on %s", c.Message, port, owner))
	f.Address, f.Object = use.Port.Addr, "vip "+use.Port.Addr.String()

	switch use.Basis {
	case firewall.Measured, firewall.Counted:
		f.Message += ", and has clients there"
	case firewall.Main:
		f.Message += ", and is the tracked program's main port"
	default:
		f.Message += ", and may have clients there"
		f.Severity = api.Note
	}
	if c.Hooked {
		f.Message += "; that does no harm if the hook active or the reader of a FIFO opens it"
		f.Severity = api.Note
	}

	f.Remedy = "on " + name + ", " + c.Remedy
	if use.Restricted {
		f.Remedy = fmt.Sprintf("if %s admits only some clients, copy its rule; otherwise, %s", owner, f.Remedy)
	}
	return f
}
