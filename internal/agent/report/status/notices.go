package status

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// drainedServers returns one fault per drain reason, ordered by the first server with that reason.
func drainedServers(drains ipvs.Drains) []api.Fault {
	servers, reasons := map[string][]string{}, []string{}
	counts := map[ipvs.Drain]int{} // by server and reason
	byReason, machines := map[string][]ipvs.Drain{}, map[machine.Group]bool{}
	for _, d := range drains.List() {
		if machines[machine.GroupOf(d)] { // a machine counts once
			continue
		}
		machines[machine.GroupOf(d)] = d.Name != ""
		if servers[d.Reason] == nil {
			reasons = append(reasons, d.Reason)
		}
		byReason[d.Reason] = append(byReason[d.Reason], d)

		server, names := ipvs.Drain{Address: d.Address, Port: d.Port, Reason: d.Reason}, servers[d.Reason]
		if counts[server]++; counts[server] == 1 {
			servers[d.Reason] = append(names, machine.Describe(d.Name, d.Target()))
		} else { // the drains of a server are neighbours
			names[len(names)-1] = fmt.Sprintf("%s with %d drains", server.Target(), counts[server])
		}
	}
	var list []api.Fault
	for _, reason := range reasons {
		names := servers[reason]
		message := "drained real server"
		if len(names) > 1 {
			message = fmt.Sprintf("%d drained real servers", len(names))
		}
		message += ": " + shorten.SomeOf(names)
		if reason != "" {
			message += " (" + reason + ")"
		}
		f := reply.Fault(fault.DrainedServers, message)
		f.Remedy = "the list: ipvs-ha server drained; when the work is done: " + machine.UndrainCommands(byReason[reason], "")
		list = append(list, f)
	}
	return list
}

// unconfirmed returns a fault if the newest change is awaiting confirmation.
func unconfirmed(s fsm.State) []api.Fault {
	newest := s.Unconfirmed()
	if newest == nil {
		return nil
	}
	until := newest.Time.Add(newest.Confirm.Duration()).UTC().Format(time.DateTime)
	return []api.Fault{reply.Fault(fault.Unconfirmed, fmt.Sprintf("revision %d waits for its confirmation; without it, the cluster will undo the change at %s UTC", newest.Number, until))}
}

// advice returns the faults of a set-up that works, but is not safe.
func (v view) advice() (list []api.Fault) {
	list = v.openByOmission()
	if bare := v.unwatched(); len(bare) > 0 {
		message := "%s has neither a service nor a tracked check, so it stays on a director whose program has died"
		if len(bare) > 1 {
			message = "%s have neither a service nor a tracked check, so they stay on a director whose program has died"
		}
		f := reply.Fault(fault.VIPUnwatched, fmt.Sprintf(message, shorten.SomeOf(bare)))
		f.Address, f.More = bare[0], len(bare)-1
		list = append(list, f)
	}
	list = append(list, v.withoutVIP()...)
	if absent := v.absentPreferred(); len(absent) > 0 {
		list = append(list, reply.Fault(fault.PreferAbsent, shorten.AndMore(absent[0], len(absent))))
	}
	return list
}

// withoutVIP returns a note if there are services whose address is neither a VIP nor that of a member.
func (v view) withoutVIP() []api.Fault {
	provided := map[netip.Addr]bool{}
	for _, m := range v.state.Members {
		address, _ := netip.ParseAddrPort(m.Address)
		provided[address.Addr()] = true
	}

	keys := slices.DeleteFunc(slices.Clone(v.services[api.DefaultGroup].WithoutVIP), func(k ipvs.ServiceKey) bool {
		return provided[k.Addr] || k.Addr.IsLoopback()
	})
	if len(keys) == 0 {
		return nil
	}

	first := keys[0]
	f := reply.Fault(fault.NoVIP, "no director takes the address of "+shorten.AndMore(first.String(), len(keys))+", because it is not a VIP")
	f.Service = first
	f.More = len(keys) - 1
	f.Remedy = fmt.Sprintf("ipvs-ha vip add %s; or, if another program provides the address: ipvs-ha service set %s --vip=false", first.Addr, first)
	return []api.Fault{f}
}

// absentPreferred describes the entries of the groups' prefer that name no director, as after a host has been replaced.
func (v view) absentPreferred() (list []string) {
	if slices.ContainsFunc(v.state.Members, func(m cluster.Member) bool { return m.Name == m.ID }) {
		return nil // that member's name is not known
	}
	for _, g := range v.owned {
		for _, entry := range g.Prefer {
			if !slices.ContainsFunc(v.state.Members, func(m cluster.Member) bool {
				address, _ := netip.ParseAddrPort(m.Address)
				return !m.Witness && ipvs.NamesDirector(entry, m.Name, address)
			}) {
				list = append(list, fmt.Sprintf("group %s prefers %s, which is no director of this cluster", g.Name, entry))
			}
		}
	}
	return list
}

// unwatched returns the VIPs that have neither a service nor a tracked object.
func (v view) unwatched() (bare []netip.Addr) {
	for name, services := range v.services {
		if v.tracksNothing(name) {
			bare = append(bare, without(services.Bare, services.Inner)...)
		}
	}
	slices.SortFunc(bare, netip.Addr.Compare)
	return bare
}

// tracksNothing reports whether the directors that answer have no entry under track that counts for a group.
func (v view) tracksNothing(group string) (known bool) {
	for _, n := range v.nodes {
		own := n.Track
		if v.syncInterface && len(own) > 0 && own[0].Kind == "interface" { // it is tracked without an entry
			own = own[1:]
		}
		if slices.ContainsFunc(own, func(t api.Tracked) bool { return t.Concerns(group) }) {
			return false
		}
		known = known || n.Track != nil
	}
	return known
}
