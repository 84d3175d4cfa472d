package ipvs

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// Validate reports all invalid fields of g, as joined FieldErrors with paths like "groups.edge.vips[2]".
func (g Groups) Validate() error {
	var f fields
	addresses := 0
	for _, group := range g {
		addresses += len(group.VIPs)
	}
	if len(g) > MaxGroups {
		f.addf("groups", "%d groups, the limit is %d", len(g), MaxGroups)
	}
	if addresses > MaxGroupVIPs {
		f.addf("groups", "%d addresses in all groups, the limit is %d", addresses, MaxGroupVIPs)
	}
	if f.errs != nil {
		return f.err()
	}
	names, seen := map[string]bool{}, make(map[netip.Addr]string, addresses)
	for _, group := range g {
		path := "groups." + group.Name
		if err := checkGroupName(group.Name); err != nil {
			f.add(path, err)
		} else if names[group.Name] {
			f.addf(path, "duplicate: two groups have this name")
		}
		names[group.Name] = true
		if !group.Everywhere {
			f.addf(path, "needs everywhere: true, because only anycast groups are supported; list addresses that the active director holds alone in the table's vips")
		}
		if len(group.VIPs) == 0 {
			f.addf(path+".vips", "needs at least one address")
		}
		for i, a := range group.VIPs {
			at := fmt.Sprintf("%s.vips[%d]", path, i)
			if err := CheckUnicast(a); err != nil {
				f.add(at, err)
			} else if first, twice := seen[a]; twice {
				f.addf(at, "duplicate: %s is also in group %s", a, first)
			} else {
				f.add(at, checkVIP(hostPrefix(a)))
				seen[a] = group.Name
			}
		}
	}
	return f.err()
}

func checkGroupName(name string) error {
	switch {
	case name == "" || len(name) > MaxName || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789._-") != "":
		return fmt.Errorf("%q is not a name of 1 to %d characters from a-z, 0-9, '.', '_' and '-'", name, MaxName)
	case name == "default":
		return errors.New("the name default is reserved for the addresses outside of groups")
	}
	return nil
}

// checkApart reports the addresses of v that a group has too. g must be normalized.
func (g Groups) checkApart(v VIPs) error {
	var f fields
	for i, vip := range v.List {
		if group := g.of(vip.Prefix.Addr()); group != nil {
			f.addf(fmt.Sprintf("vips[%d].address", i), "%s is also in group %s; remove it from one of them", vip.Prefix.Addr(), group.Name)
		}
	}
	return f.err()
}

// checkForwarding reports the first destination of s that cannot work because s is in a group. g must be normalized.
func (g Groups) checkForwarding(s *Service) error {
	group := g.of(s.Key.Addr)
	if group == nil {
		return nil
	}
	for i, d := range s.Destinations {
		if d.Forward == Masq {
			return &FieldError{Path: fmt.Sprintf("destinations[%d].forward", i), Reason: fmt.Sprintf(
				"masq to %s cannot work in the anycast group %s, because replies may reach a director that does not know the connection; use tunnel or droute", d.Addr, group.Name)}
		}
	}
	return nil
}
