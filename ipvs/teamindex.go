package ipvs

import "slices"

// A teamIndex finds the teams that have a service, without trying each team. It parses each scope once.
type teamIndex struct {
	numbers map[ScopeText]int
	byArea  map[Area][]int
	// lengths are those of the prefixes in byArea.
	lengths []int
	// found keeps the results of teamsOf until a team is added.
	found map[ServiceKey][]int
}

func newTeamIndex() *teamIndex {
	// Team 0 has the empty scope, and so every service.
	return &teamIndex{numbers: map[ScopeText]int{"": 0}, byArea: map[Area][]int{}, found: map[ServiceKey][]int{}}
}

// number returns the number of a team, which it adds if necessary.
func (x *teamIndex) number(team ScopeText) int {
	n, known := x.numbers[team]
	if known {
		return n
	}
	n = len(x.numbers)
	x.numbers[team], x.found = n, map[ServiceKey][]int{}
	for _, a := range team.Scope() {
		x.byArea[a] = append(x.byArea[a], n)
		if a.Prefix.IsValid() && !slices.Contains(x.lengths, a.Prefix.Bits()) {
			x.lengths = append(x.lengths, a.Prefix.Bits())
		}
	}
	return n
}

// teamsOf returns the numbers of the teams that have a service.
func (x *teamIndex) teamsOf(k ServiceKey) []int {
	teams, known := x.found[k]
	if known {
		return teams
	}
	teams = append([]int{0}, x.byArea[Area{Service: k}]...)
	for _, bits := range x.lengths {
		if p, _ := k.Addr.Prefix(bits); p.Contains(k.Addr) {
			teams = append(teams, x.byArea[Area{Prefix: p}]...)
		}
	}
	x.found[k] = teams
	return teams
}

// divide takes the teams for which a name is local. It returns the bearers outside all of them, which had the name
// first, and the teams that have a bearer.
func (x *teamIndex) divide(teams []ScopeText, bearers []Bearer) (first []Bearer, bearing []ScopeText) {
	bears := make(map[int]bool, len(teams))
	for _, team := range teams {
		bears[x.number(team)] = false
	}
	for _, b := range bearers {
		outside := true
		for _, n := range x.teamsOf(b.Service) {
			if _, local := bears[n]; local {
				bears[n], outside = true, false
			}
		}
		if outside {
			first = append(first, b)
		}
	}
	return first, slices.DeleteFunc(slices.Clone(teams), func(team ScopeText) bool { return !bears[x.numbers[team]] })
}

// meant returns the bearers that had a name first, or all if there is none.
func (x *teamIndex) meant(teams []ScopeText, bearers []Bearer) []Bearer {
	if first, _ := x.divide(teams, bearers); len(first) > 0 {
		return first
	}
	return bearers
}
