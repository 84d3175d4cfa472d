package apiserver

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxStaying is the number of other drains that an answer names.
const maxStaying = 100

// An undrain finds the drains that a request ends, and those that stay.
type undrain struct {
	rs     *resources
	r      *http.Request
	view   machine.View
	drains []api.DrainedServer

	ends []ipvs.Target
	// servers are those whose other drains concern the caller.
	servers []netip.AddrPort
}

// byAddress ends the drain of t. If that belongs to the drain of a name, the machine's other addresses follow.
func (u *undrain) byAddress(t ipvs.Target) (err error) {
	u.servers = []netip.AddrPort{netip.AddrPortFrom(t.Address, t.Port)}
	if u.ends, err = u.rs.drainsMeant(u.r, u.drains, t); err != nil {
		return err
	}

	ends, groups := setOf(u.ends), map[machine.Group]bool{}
	for _, one := range u.drains {
		if one.Drain.Name != "" && ends[one.Drain.Target()] {
			groups[machine.GroupOf(one.Drain)] = true
		}
	}
	for _, one := range u.drains {
		if d := one.Drain; groups[machine.GroupOf(d)] && !ends[d.Target()] {
			// What a limited caller may not end is listed as staying.
			more, _ := u.rs.drainsMeant(u.r, u.drains, d.Target())
			u.ends, u.servers = append(u.ends, more...), append(u.servers, netip.AddrPortFrom(d.Address, d.Port))
		}
	}
	return nil
}

// byName ends the drain of a machine, in the service or the scope of t. It takes the first of these that exists: the
// drain of the name, those of the machine's whole addresses, and those into which the name was once expanded.
func (u *undrain) byName(name string, t ipvs.Target) error {
	group := machine.Group{Name: name, Service: t.Service, Only: reachOf(t, u.view.Caller).Only}
	own := serversOf(u.drains, func(d ipvs.Drain) bool { return machine.GroupOf(d) == group })
	m, unknown := u.view.Named(name)
	named := serversOf(u.drains, func(d ipvs.Drain) bool {
		return d.Name == name && (unknown != nil || m.Servers.Has(netip.AddrPortFrom(d.Address, d.Port)))
	})
	if unknown != nil && len(named) == 0 {
		return api.NewProblem(api.NotFound, unknown.Error())
	}
	u.servers = slices.Concat(own, named, m.Servers)

	var err error
	if u.ends, err = u.ofServers(own, t); err != nil || len(u.ends) > 0 {
		return err
	}
	if err := m.CheckOne(); err != nil {
		return api.NewProblem(api.Refused, err.Error())
	}

	// Since names are stored, a drain of some ports alone is a narrower one.
	candidates := []machine.Servers{named, m.Bearers, m.Servers}
	if u.rs.agent.KeepsNames() {
		candidates = []machine.Servers{named}
		if !slices.ContainsFunc(m.Servers, func(s netip.AddrPort) bool { return s.Port() != 0 }) {
			candidates = append(candidates, m.Servers)
		}
		drained := serversOf(u.drains, func(d ipvs.Drain) bool { return d.Port != 0 && (d.Service == t.Service || len(u.view.Caller) > 0) })
		if !slices.ContainsFunc(m.Bearers, func(b netip.AddrPort) bool { return b.Port() != 0 && !drained.Has(b) }) {
			candidates = append(candidates, m.Bearers)
		}
	}
	for _, servers := range candidates {
		if u.ends, err = u.ofServers(servers, t); err != nil || len(u.ends) > 0 {
			return err
		}
	}
	return api.NewProblem(api.NotFound, machine.Describe(name, t)+" is not drained")
}

// ofServers returns the existing drains that a request like t would end for each of the servers.
func (u *undrain) ofServers(servers machine.Servers, t ipvs.Target) (ends []ipvs.Target, err error) {
	at := map[netip.AddrPort][]api.DrainedServer{}
	for _, one := range u.drains {
		server := netip.AddrPortFrom(one.Drain.Address, one.Drain.Port)
		at[server] = append(at[server], one)
	}

	for i, one := range servers.Targets(t) {
		drains := at[servers[i]]
		if len(drains) == 0 {
			continue
		}
		meant, err := u.rs.drainsMeant(u.r, drains, one)
		if err != nil {
			return nil, err
		}
		holds := func(d api.DrainedServer) bool {
			return d.Drain.Target() == one || one.Service != ipvs.ServiceKey{} && d.Drain.Only != "" && d.Drain.Only.Scope().Has(one.Service)
		}
		if !slices.Equal(meant, []ipvs.Target{one}) || slices.ContainsFunc(drains, holds) {
			ends = append(ends, meant...)
		}
	}
	return ends, nil
}

// staying warns of each drain that still concerns the servers after a request like t, with the command that ends it.
func (u *undrain) staying(t ipvs.Target) (stay []api.Warning) {
	servers, ends, none := machine.Sorted(u.servers), setOf(u.ends), ipvs.ServiceKey{}
	addresses := map[netip.Addr]bool{}
	for _, s := range servers {
		addresses[s.Addr()] = true
	}

	count := 0
	for _, one := range u.drains {
		d := one.Drain
		overlaps := servers.Has(netip.AddrPortFrom(d.Address, d.Port)) || d.Port == 0 && addresses[d.Address]
		if !overlaps || ends[d.Target()] {
			continue
		}
		concerns := func(k ipvs.ServiceKey) bool {
			parted := d.Only != "" && ends[ipvs.Target{Address: d.Address, Port: d.Port, Service: k}]
			return !parted && (k == t.Service || t.Service == none && u.view.Caller.Has(k))
		}
		// A drain whose server is gone would still keep out a later one.
		left := len(one.Services) == 0 && len(u.view.Caller) == 0 && (t.Service == none || d.Service == none || d.Service == t.Service)
		if !left && !slices.ContainsFunc(one.Services, concerns) {
			continue
		}
		if count++; count <= maxStaying {
			stay = append(stay, api.Warning{Code: "drained", Message: stayingText(d)})
		}
	}
	if count > maxStaying {
		stay = append(stay, api.Warning{Code: "drained", Message: fmt.Sprintf("%d more drains stay; see: ipvs-ha server drained", count-maxStaying)})
	}
	return stay
}

func stayingText(d ipvs.Drain) string {
	origin := strings.Trim(d.By+": "+d.Reason, ": ")
	if origin != "" {
		origin = " (" + origin + ")"
	}
	return fmt.Sprintf("another drain of %s stays%s; to end it, run: %s", d.Target(), origin, machine.UndrainCommand(d.Target()))
}

// withStaying adds the drains that stay to the answer that there was none to end.
func withStaying(err error, stay []api.Warning) error {
	if api.KindOf(err) != api.NotFound || len(stay) == 0 {
		return err
	}
	lines := []string{err.Error()}
	for _, w := range stay {
		lines = append(lines, w.Message)
	}
	return api.NewProblem(api.NotFound, strings.Join(lines, "\n"))
}

func setOf(targets []ipvs.Target) map[ipvs.Target]bool {
	set := make(map[ipvs.Target]bool, len(targets))
	for _, t := range targets {
		set[t] = true
	}
	return set
}
