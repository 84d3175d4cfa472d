package initialvips

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

const (
	lookAgain = "check again in a moment"
	correct   = "correct vip.initial on the directors, and run there: ipvs-ha reload"
	vacate    = "remove the address there, and the VIPs start by themselves; or " + correct
	joinIt    = "if that host is in the cluster that this node is meant for, join it: stop this agent, delete its data directory, and follow ipvs-ha members add there; otherwise "
	proxied   = "; if the network itself answers, as with proxy ARP or in a cloud, run: "
)

func waits(reason, remedy string) *fault.Fault {
	return &fault.Fault{Code: fault.InitialWaits, Message: "vip.initial is not applied yet: " + reason, Remedy: remedy}
}

// byHand returns the command that adds the whole list: after any change, the rest would never be applied.
func byHand(list []netip.Prefix) string { return "ipvs-ha vip add " + join(list, " ") }

func join(list []netip.Prefix, separator string) string {
	var texts []string
	for _, p := range list {
		texts = append(texts, strings.TrimSuffix(p.String(), fmt.Sprint("/", p.Addr().BitLen())))
	}
	return strings.Join(texts, separator)
}

// Difference names the nodes' lists if they differ, and is "" otherwise. A node without a list contradicts nobody.
func Difference(nodes []api.NodeStatus) string {
	having := map[string][]string{}
	for _, n := range nodes {
		if list := join(n.InitialVIPs, ", "); list != "" {
			having[list] = append(having[list], n.Name)
		}
	}
	if len(having) < 2 {
		return ""
	}
	var parts []string
	for list, names := range having {
		slices.Sort(names)
		parts = append(parts, fmt.Sprintf("[%s] on %s", list, strings.Join(names, ", ")))
	}
	slices.Sort(parts)
	return strings.Join(parts, " and ")
}

// notFirst reports another cluster of this name. A node that has lost its data directory may have founded this one, and
// its list may have addresses that the other has removed, or still uses.
func notFirst(state cluster.State) *fault.Fault {
	if len(state.OtherClusters) == 0 {
		return nil
	}
	return waits("another cluster of the same name runs at "+strings.Join(state.OtherClusters, ", "), "stop the agents of the cluster that you do not want")
}

// heldElsewhere reports an address that another program has where package newvips would not wait for it.
func heldElsewhere(list []netip.Prefix, members []impact.Member) *fault.Fault {
	for _, p := range list {
		for _, m := range members {
			switch f := m.Answer[p.Addr()]; {
			case f.Rival != "":
				return waits(fmt.Sprintf("another host (%s) answers for %s", f.Rival, p.Addr()), joinIt+vacate)
			case f.Proxy != "": // or the owner of many VIPs, which looks the same
				return waits(fmt.Sprintf("another host (%s) answers for %s", f.Proxy, p.Addr()), joinIt+vacate+proxied+byHand(list))
			case f.Present && !f.Occupied:
				return waits(fmt.Sprintf("another program has put %s on %s", p.Addr(), m.Name), vacate)
			}
		}
	}
	return nil
}

// unexamined reports an address of which no director knows whether it is free.
func unexamined(list []netip.Prefix, members []impact.Member) *fault.Fault {
	for _, p := range list {
		known, reason := false, ""
		for _, m := range members {
			f := m.Answer[p.Addr()]
			known = known || m.Answer != nil && (f.Occupied || f.Obstacle+f.Unasked == "")
			if why := cmp.Or(m.Silent, f.Unasked); why != "" {
				reason = fmt.Sprintf(" (%s: %s)", m.Name, why)
			}
		}
		if !known {
			return waits(fmt.Sprintf("no director can tell whether %s is free%s", p.Addr(), reason), "repair that, or run: "+byHand(list))
		}
	}
	return nil
}
