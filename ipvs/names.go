package ipvs

import (
	"net/netip"
	"slices"
)

// LocalName is a name that a team took when it stood for one service, or one server, of another team. Callers outside
// the team keep that meaning.
type LocalName struct {
	Name   string    `json:"name"`
	Server bool      `json:"server,omitempty"` // the name of destinations; otherwise of services
	Only   ScopeText `json:"only"`             // the services of the team
}

// LocalNames are the local names of a table, oldest first. The slice must not be modified.
type LocalNames []LocalName

// Bearer is a service, or a destination of it, that has a name.
type Bearer struct {
	Service ServiceKey
	Server  netip.AddrPort // invalid for the service itself
}

// Meant returns the bearers of a name that a caller with that scope means: its own, and of those the ones that had the
// name first. Each of the two rules applies only if it leaves a bearer.
func (l LocalNames) Meant(name string, bearers []Bearer, caller Scope) []Bearer {
	if own := within(bearers, caller, true); len(own) > 0 {
		bearers = own
	}
	if first := l.first(name, bearers); len(first) > 0 {
		return first
	}
	return bearers
}

// first returns the bearers for which the name is not local. They are all services, or all servers.
func (l LocalNames) first(name string, bearers []Bearer) []Bearer {
	for _, n := range l {
		if n.Name == name && len(bearers) > 0 && n.Server == bearers[0].Server.IsValid() {
			bearers = within(bearers, n.Only.Scope(), false)
		}
	}
	return bearers
}

// Following returns the local names after a change of the table by a caller with the scope team. Without a scope, none
// are added. A name stays local while it has bearers on both sides. The result is replicated, so it must not change
// within a feature level.
func (l LocalNames) Following(before, after Table, team Scope) LocalNames {
	if len(l) == 0 && len(team) == 0 {
		return nil
	}
	var given []LocalName
	changed := map[LocalName]bool{} // without Only
	for have, want := range Unshared(before, after) {
		same := map[Bearer]string{}
		have.eachName(func(n LocalName, b Bearer) { same[b] = n.Name })
		want.eachName(func(n LocalName, b Bearer) {
			if same[b] == n.Name {
				delete(same, b)
			} else {
				given, changed[n] = append(given, n), true
			}
		})
		for b, name := range same {
			changed[LocalName{Name: name, Server: b.Server.IsValid()}] = true
		}
	}
	if len(changed) == 0 {
		return l
	}
	old, now, next := before.bearers(changed), after.bearers(changed), slices.Clone(l)
	for _, n := range given {
		if old[n] == nil {
			continue
		}
		was := l.Meant(n.Name, old[n], nil)
		delete(old, n) // once for each name
		if agree(was) && len(within(was, team, false)) > 0 && !agree(l.Meant(n.Name, now[n], nil)) {
			next = append(next, LocalName{n.Name, n.Server, ScopeText(team.String())})
		}
	}
	return slices.DeleteFunc(slices.Clone(next), func(n LocalName) bool {
		name := LocalName{Name: n.Name, Server: n.Server}
		return changed[name] && (len(within(now[name], n.Only.Scope(), true)) == 0 || len(next.first(n.Name, now[name])) == 0)
	})
}

// Bearers returns the services with a name, or the destinations, in the order of the table.
func (t Table) Bearers(name string, servers bool) []Bearer {
	n := LocalName{Name: name, Server: servers}
	return t.bearers(map[LocalName]bool{n: true})[n]
}

// bearers returns the bearers of some names, which lack Only.
func (t Table) bearers(names map[LocalName]bool) map[LocalName][]Bearer {
	found := map[LocalName][]Bearer{}
	for s := range t.Services() {
		s.eachName(func(n LocalName, b Bearer) {
			if names[n] {
				found[n] = append(found[n], b)
			}
		})
	}
	return found
}

// eachName visits the names of s, which may be nil, and of its destinations.
func (s *Service) eachName(visit func(LocalName, Bearer)) {
	if s == nil {
		return
	}
	if s.Name != "" {
		visit(LocalName{Name: s.Name}, Bearer{Service: s.Key})
	}
	for _, d := range s.Destinations {
		if d.Name != "" {
			visit(LocalName{Name: d.Name, Server: true}, Bearer{s.Key, d.Addr})
		}
	}
}

// agree reports whether the bearers are at most one service, or one server in any services.
func agree(bearers []Bearer) bool {
	return !slices.ContainsFunc(bearers, func(b Bearer) bool { return b != bearers[0] && (!b.Server.IsValid() || b.Server != bearers[0].Server) })
}

// within returns the bearers inside scope, or those outside.
func within(bearers []Bearer, scope Scope, inside bool) []Bearer {
	return slices.DeleteFunc(slices.Clone(bearers), func(b Bearer) bool { return scope.Has(b.Service) != inside })
}
