package ipvs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/strictjson"
)

// A Group is a set of virtual addresses with an owner of its own, or one that routers send to several directors at once
// (anycast). They are not among Table.VIPs, which the active director holds.
type Group struct {
	Name       string
	VIPs       []netip.Addr // sorted in a Table
	Everywhere bool         // anycast; otherwise the group has one owner
	ServeOne   bool         // serve: one. Routers prefer the active director, and the others are in reserve
	NoFallback bool         // fallback: none. A director that does not serve announces nothing

	// Only a group with one owner has these.
	Details  []VIP    // those of VIPs that have a subnet, a network, a label, routes or rules; sorted in a Table
	Prefer   []string // names or cluster addresses of directors, the preferred one first
	Failback Duration // after that long, the group returns to a director that comes earlier in Prefer; 0: never
}

// Add appends an address with its details. g must not share memory with a Table.
func (g *Group) Add(v VIP) {
	g.VIPs = append(g.VIPs, v.Prefix.Addr())
	if !v.Plain() {
		g.Details = append(g.Details, v)
	}
}

// Detailed returns the addresses with their details, in the order of VIPs. The caller may modify the result.
func (g Group) Detailed() []VIP {
	details := make(map[netip.Addr]VIP, len(g.Details))
	for _, v := range g.Details {
		details[v.Prefix.Addr()] = v
	}
	vips := make([]VIP, len(g.VIPs))
	for i, a := range g.VIPs {
		vips[i] = cmp.Or(details[a], VIP{Prefix: hostPrefix(a)})
	}
	return vips
}

// Rank returns the place in Prefer of the director with that name and cluster address: len(Prefer) for the first, 1 for
// the last, and 0 if it is not listed.
func (g Group) Rank(name string, address netip.AddrPort) int {
	i := slices.IndexFunc(g.Prefer, func(entry string) bool { return NamesDirector(entry, name, address) })
	if i < 0 {
		return 0
	}
	return len(g.Prefer) - i
}

// NamesDirector reports whether an entry of Group.Prefer means the director with that name and cluster address.
func NamesDirector(entry, name string, address netip.AddrPort) bool {
	if a, err := netip.ParseAddr(entry); err == nil && a == address.Addr() {
		return true
	}
	withPort, err := netip.ParseAddrPort(entry)
	return entry == name || err == nil && withPort == address
}

// Equal reports whether g and o are equal, including the order of their addresses.
func (g Group) Equal(o Group) bool {
	return g.Name == o.Name && slices.Equal(g.VIPs, o.VIPs) && g.Everywhere == o.Everywhere && g.ServeOne == o.ServeOne && g.NoFallback == o.NoFallback &&
		slices.Equal(g.Details, o.Details) && slices.Equal(g.Prefer, o.Prefer) && g.Failback == o.Failback
}

// Groups are the groups of a table, sorted by name. An address is in at most one. The document form is a mapping from names.
type Groups []Group

// Equal reports whether g and o are equal, including their order.
func (g Groups) Equal(o Groups) bool {
	return len(g) == len(o) && (len(g) == 0 || &g[0] == &o[0] || slices.EqualFunc(g, o, Group.Equal))
}

type groupDocument struct {
	VIPs       []groupVIP `json:"vips"`
	Everywhere bool       `json:"everywhere"`
	Serve      *string    `json:"serve,omitempty"`
	Fallback   *string    `json:"fallback,omitempty"`
	Prefer     []string   `json:"prefer,omitempty"`
	Failback   Duration   `json:"failback,omitzero"`
}

// A groupVIP is written as an object only if it has details.
type groupVIP VIP

func (v groupVIP) MarshalJSON() ([]byte, error) {
	if VIP(v).Plain() {
		return json.Marshal(v.Prefix.Addr())
	}
	return json.Marshal(VIP(v))
}

func (v *groupVIP) UnmarshalJSON(b []byte) (err error) {
	var text string
	if json.Unmarshal(b, &text) != nil {
		return (*VIP)(v).UnmarshalJSON(b)
	}
	v.Prefix, err = ParsePrefix(text)
	return err
}

// MarshalJSON writes an object with the names as keys, in sorted order.
func (g Groups) MarshalJSON() ([]byte, error) {
	byName := make(map[string]groupDocument, len(g))
	for _, group := range g {
		doc := groupDocument{Everywhere: group.Everywhere, Prefer: group.Prefer, Failback: group.Failback}
		for _, v := range group.Detailed() {
			doc.VIPs = append(doc.VIPs, groupVIP(v))
		}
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
	if byName == nil { // null is like no key
		return nil
	}
	list := make(Groups, 0, len(byName))
	for _, name := range sortedKeys(byName) {
		var doc struct {
			groupDocument
			VIPs []json.RawMessage `json:"vips"` // so that an error can name the element
		}
		if err := strictjson.Decode(byName[name], &doc); err != nil {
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
		if !doc.Everywhere && (doc.Serve != nil || doc.Fallback != nil) {
			return fmt.Errorf("groups.%s: %s", name, needsEverywhere)
		}
		group := Group{Name: name, Everywhere: doc.Everywhere, ServeOne: one, NoFallback: none, Prefer: doc.Prefer, Failback: doc.Failback}
		for i, text := range doc.VIPs {
			var v groupVIP
			if err := v.UnmarshalJSON(text); err != nil {
				return fmt.Errorf("groups.%s.vips[%d]: %w", name, i, err)
			}
			group.Add(VIP(v))
		}
		list = append(list, group)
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
		group.Details = slices.SortedFunc(slices.Values(slices.DeleteFunc(slices.Clone(group.Details), VIP.Plain)), VIP.compare)
		group.Prefer = append([]string(nil), group.Prefer...)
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

// Groups returns the groups of both kinds. They must not be modified.
func (t Table) Groups() Groups { return t.groups }

// GroupOf returns the group that has the address, or nil. It must not be modified.
func (t Table) GroupOf(a netip.Addr) *Group { return t.groups.of(a) }

// GroupName returns the name of the group that has the address, or "default".
func (t Table) GroupName(a netip.Addr) string {
	if g := t.GroupOf(a); g != nil {
		return g.Name
	}
	return "default"
}

// AllVIPs returns the result of VIPs and the addresses of all groups, sorted, IPv4 first. The caller may modify the result.
func (t Table) AllVIPs() []VIP {
	vips := t.VIPs()
	if len(t.groups) == 0 {
		return vips
	}
	for _, g := range t.groups {
		vips = append(vips, g.Detailed()...)
	}
	slices.SortFunc(vips, VIP.compare)
	return vips
}

// Anycast returns the groups that all directors serve. They must not be modified.
func (t Table) Anycast() Groups { return t.groups.only(true) }

// Owned returns the groups with one owner. They must not be modified.
func (t Table) Owned() Groups { return t.groups.only(false) }

func (g Groups) only(everywhere bool) Groups {
	other := func(group Group) bool { return group.Everywhere != everywhere }
	switch {
	case !slices.ContainsFunc(g, other):
		return g
	case !slices.ContainsFunc(g, func(group Group) bool { return !other(group) }):
		return nil
	}
	return slices.DeleteFunc(slices.Clone(g), other)
}

// AnycastOf returns the anycast group that has the address, or nil. It must not be modified.
func (t Table) AnycastOf(a netip.Addr) *Group {
	if g := t.GroupOf(a); g != nil && g.Everywhere {
		return g
	}
	return nil
}

// OwnedVIPs returns the addresses that have one owner: the result of VIPs, and the addresses of Owned. They are sorted,
// IPv4 first. The caller may modify the result.
func (t Table) OwnedVIPs() []VIP {
	vips, owned := t.VIPs(), t.Owned()
	for _, g := range owned {
		vips = append(vips, g.Detailed()...)
	}
	if len(owned) > 0 {
		slices.SortFunc(vips, VIP.compare)
	}
	return vips
}
