package ipvs

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// LocalName is a name that a team took when it stood for one service, or one server, of another team. Callers outside
// the team keep that meaning.
type LocalName struct {
	Name   string    `json:"name"`
	Server bool      `json:"server,omitempty"` // the name of destinations; otherwise of services
	Only   ScopeText `json:"only"`             // the services of the team
}

// LocalNames are the local names of a table, sorted. The slice must not be modified.
type LocalNames []LocalName

func (n LocalName) compare(o LocalName) int {
	switch {
	case n.Name != o.Name:
		return strings.Compare(n.Name, o.Name)
	case n.Only != o.Only, n.Server == o.Server:
		return strings.Compare(string(n.Only), string(o.Only))
	case n.Server:
		return 1
	}
	return -1
}

// of returns the same name for another team, or for none.
func (n LocalName) of(team ScopeText) LocalName { return LocalName{n.Name, n.Server, team} }

// sorted returns each name of l once, in order.
func (l LocalNames) sorted() LocalNames {
	l = slices.Clone(l)
	slices.SortFunc(l, LocalName.compare)
	return slices.Compact(l)
}

// Toggled returns the names that are in l or in o, but not in both.
func (l LocalNames) Toggled(o LocalNames) (either LocalNames) {
	if slices.Equal(l, o) {
		return nil
	}
	for l, o = l.sorted(), o.sorted(); len(l) > 0 && len(o) > 0; {
		switch order := l[0].compare(o[0]); {
		case order < 0:
			either, l = append(either, l[0]), l[1:]
		case order > 0:
			either, o = append(either, o[0]), o[1:]
		default:
			l, o = l[1:], o[1:]
		}
	}
	return slices.Concat(either, l, o)
}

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
	n := LocalName{Name: name, Server: len(bearers) > 0 && bearers[0].Server.IsValid()}
	return newTeamIndex().meant(l.teams(map[LocalName]bool{n: true})[n], bearers)
}

// teams returns the teams for which each of some names, which lack Only, is local.
func (l LocalNames) teams(names map[LocalName]bool) map[LocalName][]ScopeText {
	found := map[LocalName][]ScopeText{}
	for _, n := range l {
		if name := n.of(""); names[name] {
			found[name] = append(found[name], n.Only)
		}
	}
	return found
}

// Following returns the local names after a change of the table by a caller with the scope team. Without a scope, none
// are added. A name stays local while it has bearers on both sides. A rollback passes the local names of its
// revision as former: they return for each changed name that they give one meaning. The result is replicated, so it
// must not change within a feature level.
func (l LocalNames) Following(before, after Table, team Scope, former ...LocalName) LocalNames {
	if len(l)+len(former) == 0 && len(team) == 0 {
		return nil
	}
	edited := after.EditedLists(before)
	changed, given := changedNames(before, after)
	if len(changed)+len(edited) == 0 {
		return l
	}
	next := slices.Clone(l)
	for i := 0; i < len(l) && len(edited) > 0; i++ {
		next[i].Only = l[i].Only.following(edited)
	}
	if len(team) == 0 {
		given = nil
	}
	had, has, returning := l.teams(given), next.teams(changed), LocalNames(former).teams(changed)
	old := before.bearers(given)
	// A name that cannot be local is not worth a visit to all services.
	maps.DeleteFunc(changed, func(n LocalName, _ bool) bool { return len(has[n])+len(returning[n])+len(old[n]) == 0 })
	next = slices.DeleteFunc(next, func(n LocalName) bool { return changed[n.of("")] })
	now, index, caller := after.bearers(changed), newTeamIndex(), ScopeText(team.String())
	for _, n := range slices.SortedFunc(maps.Keys(now), LocalName.compare) {
		teams := slices.Concat(has[n], returning[n])
		if first, _ := index.divide(teams, now[n]); len(first) == 0 || !agree(first) {
			teams = has[n]
		}
		was := index.meant(had[n], old[n])
		if agree(was) && len(within(was, team, false)) > 0 && !agree(index.meant(teams, now[n])) {
			teams = append(teams, caller)
		}
		if first, bearing := index.divide(teams, now[n]); len(first) > 0 {
			for _, one := range bearing {
				next = append(next, n.of(one))
			}
		}
	}
	return next.sorted()
}

// changedNames returns the names, without Only, that gain or lose a bearer, and those that gain one.
func changedNames(before, after Table) (changed, given map[LocalName]bool) {
	changed, given = map[LocalName]bool{}, map[LocalName]bool{}
	for have, want := range Unshared(before, after) {
		same := map[Bearer]string{}
		have.eachName(func(n LocalName, b Bearer) { same[b] = n.Name })
		want.eachName(func(n LocalName, b Bearer) {
			if same[b] == n.Name {
				delete(same, b)
			} else {
				given[n], changed[n] = true, true
			}
		})
		for b, name := range same {
			changed[LocalName{Name: name, Server: b.Server.IsValid()}] = true
		}
	}
	return changed, given
}

// Bearers returns the services with a name, or the destinations, in the order of the table.
func (t Table) Bearers(name string, servers bool) []Bearer {
	n := LocalName{Name: name, Server: servers}
	return t.bearers(map[LocalName]bool{n: true})[n]
}

// bearers returns the bearers of some names, which lack Only.
func (t Table) bearers(names map[LocalName]bool) map[LocalName][]Bearer {
	if len(names) == 0 {
		return nil
	}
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
