package ipvs

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// A Group is a set of virtual addresses that routers send to several directors at once (anycast). They are not among
// Table.VIPs, which the active director holds alone.
type Group struct {
	Name       string
	VIPs       []netip.Addr // sorted in a Table
	Everywhere bool         // must be true: groups with a single owner do not exist yet
	ServeOne   bool         // serve: one. Routers prefer the active director, and the others are in reserve
	NoFallback bool         // fallback: none. A director that does not serve announces nothing
}

// Equal reports whether g and o are equal, including the order of their addresses.
func (g Group) Equal(o Group) bool {
	return g.Name == o.Name && slices.Equal(g.VIPs, o.VIPs) && g.Everywhere == o.Everywhere && g.ServeOne == o.ServeOne && g.NoFallback == o.NoFallback
}

// Groups are the groups of a table, sorted by name. An address is in at most one. The document form is a mapping from names.
type Groups []Group

// Equal reports whether g and o are equal, including their order.
func (g Groups) Equal(o Groups) bool {
	return len(g) == len(o) && (len(g) == 0 || &g[0] == &o[0] || slices.EqualFunc(g, o, Group.Equal))
}

type groupDocument struct {
	VIPs       []netip.Addr `json:"vips"`
	Everywhere bool         `json:"everywhere"`
	Serve      *string      `json:"serve,omitempty"`
	Fallback   *string      `json:"fallback,omitempty"`
}

// MarshalJSON writes an object with the names as keys, in sorted order.
func (g Groups) MarshalJSON() ([]byte, error) {
	byName := make(map[string]groupDocument, len(g))
	for _, group := range g {
		doc := groupDocument{VIPs: group.VIPs, Everywhere: group.Everywhere}
		if group.ServeOne {
			doc.Serve = new("one")
		}
		if group.NoFallback {
			doc.Fallback = new("none")
		}
		byName[group.Name] = doc
	}
	return json.Marshal(byName)
}

// UnmarshalJSON reads an object with the names as keys. Unknown fields are errors.
func (g *Groups) UnmarshalJSON(b []byte) error {
	var byName map[string]json.RawMessage
	if err := json.Unmarshal(b, &byName); err != nil {
		return errors.New("groups: must be an object with the names as keys")
	}
	list := make(Groups, 0, len(byName))
	for _, name := range sortedKeys(byName) {
		var doc groupDocument
		if err := strictJSON(byName[name], &doc); err != nil {
			return fmt.Errorf("groups.%s: %w", name, err)
		}
		one, err := isOther(doc.Serve, "all", "one")
		if err != nil {
			return fmt.Errorf("groups.%s.serve: %w", name, err)
		}
		none, err := isOther(doc.Fallback, "best", "none")
		if err != nil {
			return fmt.Errorf("groups.%s.fallback: %w", name, err)
		}
		list = append(list, Group{Name: name, VIPs: doc.VIPs, Everywhere: doc.Everywhere, ServeOne: one, NoFallback: none})
	}
	*g = list
	return nil
}

// isOther reads a field that has two possible words. nil means the standard one.
func isOther(word *string, standard, other string) (bool, error) {
	if word != nil && *word != standard && *word != other {
		return false, fmt.Errorf("%q is neither %s nor %s", *word, standard, other)
	}
	return word != nil && *word == other, nil
}

// normalize returns a sorted copy of g.
func (g Groups) normalize() Groups {
	var sorted Groups
	for _, group := range g {
		group.VIPs = slices.SortedFunc(slices.Values(group.VIPs), netip.Addr.Compare)
		sorted = append(sorted, group)
	}
	slices.SortFunc(sorted, func(a, b Group) int { return strings.Compare(a.Name, b.Name) })
	return sorted
}

// of returns the group that has the address, or nil. g must be normalized.
func (g Groups) of(a netip.Addr) *Group {
	for i := range g {
		if _, found := slices.BinarySearchFunc(g[i].VIPs, a, netip.Addr.Compare); found {
			return &g[i]
		}
	}
	return nil
}

// Groups returns the groups. They must not be modified.
func (t Table) Groups() Groups { return t.groups }

// GroupOf returns the group that has the address, or nil. It must not be modified.
func (t Table) GroupOf(a netip.Addr) *Group { return t.groups.of(a) }

// AllVIPs returns the result of VIPs and the addresses of all groups, sorted, IPv4 first. The caller may modify the result.
func (t Table) AllVIPs() []VIP {
	vips := t.VIPs()
	if len(t.groups) == 0 {
		return vips
	}
	for _, g := range t.groups {
		for _, a := range g.VIPs {
			vips = append(vips, VIP{Prefix: hostPrefix(a)})
		}
	}
	slices.SortFunc(vips, VIP.compare)
	return vips
}
