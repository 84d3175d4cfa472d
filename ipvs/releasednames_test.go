package ipvs

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
)

// These are the rules for local names as 0.5.0 has them. Stored logs depend on their results, so do not change them.

func (l LocalNames) releasedSorted() LocalNames {
	kind := map[bool]int{true: 1}
	return slices.Compact(slices.SortedFunc(slices.Values(l), func(a, b LocalName) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Only, b.Only), kind[a.Server]-kind[b.Server])
	}))
}

func (l LocalNames) releasedToggled(o LocalNames) LocalNames {
	count := map[LocalName]int{}
	for _, n := range slices.Concat(l, o) {
		count[n]++
	}
	return slices.DeleteFunc(slices.Concat(l, o), func(n LocalName) bool { return count[n] > 1 }).releasedSorted()
}

func (l LocalNames) releasedMeant(name string, bearers []Bearer, caller Scope) []Bearer {
	if own := within(bearers, caller, true); len(own) > 0 {
		bearers = own
	}
	if first := l.releasedFirst(name, bearers); len(first) > 0 {
		return first
	}
	return bearers
}

func (l LocalNames) releasedFirst(name string, bearers []Bearer) []Bearer {
	for _, n := range l {
		if n.Name == name && len(bearers) > 0 && n.Server == bearers[0].Server.IsValid() {
			bearers = within(bearers, n.Only.Scope(), false)
		}
	}
	return bearers
}

func (l LocalNames) releasedFollowing(before, after Table, team Scope, former ...LocalName) LocalNames {
	if len(l)+len(former) == 0 && len(team) == 0 {
		return nil
	}
	moved, edited := slices.Clone(l), after.EditedLists(before)
	for i := 0; i < len(l) && len(edited) > 0; i++ {
		moved[i].Only = l[i].Only.following(edited)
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
	if len(changed)+len(edited) == 0 {
		return l
	}
	old, now, all := before.bearers(changed), after.bearers(changed), slices.Concat(moved, former)
	next := slices.Concat(moved, slices.DeleteFunc(slices.Clone(former), func(n LocalName) bool {
		first := all.releasedFirst(n.Name, now[LocalName{Name: n.Name, Server: n.Server}])
		return len(first) == 0 || !agree(first)
	}))
	for _, n := range given {
		if old[n] == nil {
			continue
		}
		was := l.releasedMeant(n.Name, old[n], nil)
		delete(old, n) // once for each name
		if agree(was) && len(within(was, team, false)) > 0 && !agree(next.releasedMeant(n.Name, now[n], nil)) {
			next = append(next, LocalName{n.Name, n.Server, ScopeText(team.String())})
		}
	}
	return slices.DeleteFunc(next.releasedSorted(), func(n LocalName) bool {
		name := LocalName{Name: n.Name, Server: n.Server}
		return changed[name] && (len(within(now[name], n.Only.Scope(), true)) == 0 || len(next.releasedFirst(n.Name, now[name])) == 0)
	})
}

// withRandomNames returns t with a few services replaced or deleted, and perhaps other ports in a list.
func withRandomNames(r *rand.Rand, t Table) Table {
	keys := []string{
		"tcp://10.9.0.1:80", "udp://10.9.0.1:53", "tcp://10.9.0.17:80", "tcp://10.9.0.18:80", "tcp://[2001:db8::1]:80",
		"fwmark://7", "tcp://10.9.0.33:80,443", "tcp://10.9.0.33:80,443,8443",
	}
	name := func() string { return []string{"", "a", "b", "c"}[r.IntN(4)] }
	services := t.Document().Services
	for range 1 + r.IntN(2) {
		key, err := ParseServiceKey(keys[r.IntN(len(keys))])
		if err != nil {
			panic(err)
		}
		s := Service{Key: key, Name: name()}
		for _, n := range r.Perm(3)[:r.IntN(3)] {
			s.Destinations = append(s.Destinations, Destination{Addr: netip.MustParseAddrPort(fmt.Sprintf("10.8.0.%d:80", n+1)), Name: name()})
		}
		services = slices.DeleteFunc(services, func(o Service) bool { return o.Key == key || o.Key.IsList() && key.IsList() })
		if r.IntN(4) > 0 {
			services = append(services, s)
		}
	}
	return t.Replace(TableOf(services...))
}

func TestLocalNamesAreThoseOfTheRelease(t *testing.T) {
	scopes := []ScopeText{
		"", "10.9.0.0/28", "10.9.0.16/28", "10.9.0.0/27", "10.9.0.17/32,fwmark://7", "2001:db8::/64,udp://10.9.0.1:53", "0.0.0.0/0", "::/0",
		"tcp://10.9.0.33:80,443", "tcp://10.9.0.33:80,443,8443", "10.9.0.0/28,10.9.0.1/32",
	}
	changes := 0
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		tables, names := []Table{{}}, []LocalNames{nil}
		for step := range 100 {
			table, have, team := tables[step], names[step], scopes[r.IntN(len(scopes))].Scope()
			next, former := withRandomNames(r, table), LocalNames(nil)
			if r.IntN(4) == 0 {
				to := r.IntN(len(tables))
				next = table.Replace(withRandomNames(r, tables[to]))
				former = names[to].releasedFollowing(tables[to], next, nil)
			}
			got, want := have.Following(table, next, team, former...), have.releasedFollowing(table, next, team, former...)
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, step %d: %v became %v, want %v", seed, step, have, got, want)
			}
			toggled := have.releasedToggled(want)
			if got := have.Toggled(want); !slices.Equal(got, toggled) {
				t.Fatalf("seed %d, step %d: toggled %v, want %v", seed, step, got, toggled)
			}
			bearers := next.Bearers("a", step%2 == 0)
			if got, meant := want.Meant("a", bearers, team), want.releasedMeant("a", bearers, team); !slices.Equal(got, meant) {
				t.Fatalf("seed %d, step %d: a means %v, want %v", seed, step, got, meant)
			}
			tables, names, changes = append(tables, next), append(names, want), changes+len(toggled)
		}
	}
	if changes < 1000 {
		t.Errorf("only %d local names have changed", changes)
	}
}
