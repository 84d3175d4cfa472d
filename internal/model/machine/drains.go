package machine

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Group identifies the drain of a machine, which is stored as one ipvs.Drain for each of its Servers.
type Group struct {
	Name    string
	Service ipvs.ServiceKey
	Only    ipvs.ScopeText
}

// GroupOf returns the group of a drain that has a name.
func GroupOf(d ipvs.Drain) Group { return Group{d.Name, d.Service, d.Only} }

// Describe is t.String, with the name in place of the address if there is one.
func Describe(name string, t ipvs.Target) string {
	server := ipvs.Target{Address: t.Address, Port: t.Port}.String()
	return cmp.Or(name, server) + strings.TrimPrefix(t.String(), server)
}

// UndrainCommand returns the command that ends the drain of t, and with it the rest of its group.
func UndrainCommand(t ipvs.Target) string {
	command := "ipvs-ha server undrain " + ipvs.Target{Address: t.Address, Port: t.Port}.String()
	if t.Service != (ipvs.ServiceKey{}) {
		command += " --service " + t.Service.String()
	}
	return command
}

// maxCommands is the number of commands that a line can hold.
const maxCommands = 4

// UndrainCommands returns one command line that ends the drains, or the first few of them. Each command ends with flags.
func UndrainCommands(drains []ipvs.Drain, flags string) string {
	var commands []string
	seen := map[Group]bool{}
	for _, d := range drains {
		command := UndrainCommand(d.Target()) + flags
		if !seen[GroupOf(d)] && !slices.Contains(commands, command) && len(commands) < maxCommands {
			commands = append(commands, command)
		}
		seen[GroupOf(d)] = d.Name != ""
	}
	return strings.Join(commands, " && ")
}

// Following returns the drains to add after a change from the table before to that of v, by the caller of v. They cover
// the addresses and ports that drained names have gained. Only such a gain costs a visit to all services.
func (v View) Following(before ipvs.Table, drains ipvs.Drains) (added []ipvs.Drain) {
	if !drains.Named() {
		return nil
	}

	var order []Group
	groups, gained := map[Group][]ipvs.Drain{}, map[string][]ipvs.Bearer{}
	for _, d := range drains.List() {
		if d.Name == "" {
			continue
		}
		g := GroupOf(d)
		if groups[g] == nil {
			order = append(order, g)
		}
		groups[g], gained[d.Name] = append(groups[g], d), nil
	}

	for have, want := range ipvs.Unshared(before, v.Table) {
		if want == nil {
			continue
		}
		for _, d := range want.Destinations {
			if _, drained := gained[d.Name]; drained && !hasNamed(have, d) {
				gained[d.Name] = append(gained[d.Name], ipvs.Bearer{Service: want.Key, Server: d.Addr})
			}
		}
	}

	for _, g := range order {
		added = append(added, v.extension(groups[g], gained[g.Name])...)
	}
	// A colleague's drain of the same target keeps its author and its deadline.
	return slices.DeleteFunc(added, func(d ipvs.Drain) bool {
		_, exists := drains.Find(d.Target())
		return exists
	})
}

// hasNamed reports whether s, which may be nil, has d under the same name.
func hasNamed(s *ipvs.Service, d ipvs.Destination) bool {
	if s == nil {
		return false
	}
	former, _ := s.Destination(d.Addr)
	return former.Name == d.Name
}

// extension returns what a group of drains lacks for the new bearers of its name.
func (v View) extension(group []ipvs.Drain, gained []ipvs.Bearer) (added []ipvs.Drain) {
	// One address may have got an earlier deadline of its own.
	model := group[0]
	var drained Servers
	for _, d := range group {
		drained = append(drained, netip.AddrPortFrom(d.Address, d.Port))
		if model.Deadline.Set && (!d.Deadline.Set || d.End().After(model.End())) {
			model = d
		}
	}
	drained = Sorted(drained)

	team, scope, everywhere := v.Caller, model.Only.Scope(), model.Service == ipvs.ServiceKey{}
	byOthers := everywhere && !team.Covers(scope)
	var lacking []netip.AddrPort
	for _, b := range gained {
		inReach := scope.Has(b.Service) && (everywhere || model.Service == b.Service)
		if inReach && !drained.Has(b.Server) && (!byOthers || !drained.rivals(b.Server.Addr())) {
			lacking = append(lacking, b.Server)
		}
	}
	if len(lacking) == 0 {
		return nil
	}

	outside := func(k ipvs.ServiceKey) bool { return !team.Has(k) }
	v.Caller, v.Service = scope, model.Service
	m, _ := v.Named(model.Name) // it has the new bearers
	for _, server := range Sorted(lacking) {
		if !m.Bearers.Has(server) { // a team's local name
			continue
		}
		if whole := netip.AddrPortFrom(server.Addr(), 0); m.Servers.Has(whole) {
			server = whole
		}
		if n := len(added); n > 0 && added[n-1].Address == server.Addr() && added[n-1].Port == 0 {
			continue
		}
		// A team must not drain the servers of others by giving them a name.
		if byOthers && slices.ContainsFunc(Servers{server}.Services(v.Table), outside) {
			continue
		}
		model.Address, model.Port = server.Addr(), server.Port()
		added = append(added, model)
	}
	return added
}

// rivals reports whether s lacks addr, but has another address of its family. A team that uses the name of s for addr
// then means a machine of its own.
func (s Servers) rivals(addr netip.Addr) bool {
	return !slices.ContainsFunc(s, func(o netip.AddrPort) bool { return o.Addr() == addr }) &&
		slices.ContainsFunc(s, func(o netip.AddrPort) bool { return o.Addr().Is4() == addr.Is4() })
}
