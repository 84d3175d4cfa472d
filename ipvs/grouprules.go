package ipvs

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

const needsEverywhere = "serve and fallback are for anycast groups; add everywhere: true, or remove them"

// The range of Group.Failback.
const (
	MinFailback = time.Second
	MaxFailback = 24 * time.Hour
)

// Validate reports all invalid fields of g, as joined FieldErrors with paths like "groups.edge.vips[2]".
func (g Groups) Validate() error {
	var f fields
	addresses := 0
	for _, group := range g {
		addresses += len(group.VIPs)
	}
	if n := len(g.only(true)); n > MaxGroups {
		f.addf("groups", "%d groups, the limit is %d", n, MaxGroups)
	}
	if n := len(g.only(false)); n > MaxOwnedGroups {
		f.addf("groups", "%d groups apart from anycast groups, the limit is %d; put addresses that may move together into one group", n, MaxOwnedGroups)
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
		switch err := CheckGroupName(group.Name); {
		case err != nil:
			f.add(path, err)
		case group.Name == "default":
			f.addf(path, "the name default is reserved for the VIPs that are in no other group")
		case names[group.Name]:
			f.addf(path, "duplicate: two groups have this name")
		}
		names[group.Name] = true
		group.validateKind(&f, path)
		group.validateVIPs(&f, path+".vips", seen)
	}
	if f.errs == nil {
		validateRouting(&f, VIPs{}, g)
	}
	return f.err()
}

// validateKind checks the settings that only one kind of group has.
func (g Group) validateKind(f *fields, path string) {
	const oneOwner = "is not for an anycast group; remove it, or remove everywhere: true"
	if !g.Everywhere && (g.ServeOne || g.NoFallback) {
		f.addf(path, needsEverywhere)
	}
	switch {
	case g.Everywhere && len(g.Prefer) > 0:
		f.addf(path+".prefer", oneOwner)
	case len(g.Prefer) > MaxPrefer:
		f.addf(path+".prefer", "%d directors, the limit is %d", len(g.Prefer), MaxPrefer)
	default:
		for i, entry := range g.Prefer {
			at := fmt.Sprintf("%s.prefer[%d]", path, i)
			if f.add(at, checkDirector(entry)); slices.Contains(g.Prefer[:i], entry) {
				f.addf(at, "duplicate: %s is in the list twice", entry)
			}
		}
	}
	switch {
	case g.Failback == 0:
	case g.Everywhere:
		f.addf(path+".failback", oneOwner)
	case len(g.Prefer) == 0:
		f.addf(path+".failback", "needs prefer, which says to which director the group returns")
	default:
		f.add(path+".failback", g.Failback.checkBetween(MinFailback, MaxFailback))
	}
}

// validateVIPs checks the addresses, and adds them to seen, which has the group of each.
func (g Group) validateVIPs(f *fields, path string, seen map[netip.Addr]string) {
	if len(g.VIPs) == 0 {
		f.addf(path, "needs at least one address")
	}
	detailed := 0
	for i, v := range g.Detailed() {
		a, at := g.VIPs[i], fmt.Sprintf("%s[%d]", path, i)
		if !v.Plain() {
			detailed++
		}
		switch err := CheckUnicast(a); {
		case err != nil:
			f.add(at, err)
		case seen[a] != "":
			f.addf(at, "duplicate: %s is also in group %s", a, seen[a])
		case v.Plain():
			f.add(at, checkVIP(v.Prefix))
		case g.Everywhere:
			f.addf(at, "an anycast address has no subnet, network, label, routes or rules; write %s", a)
		default:
			v.validate(f, at)
		}
		seen[a] = cmp.Or(seen[a], g.Name)
	}
	if len(slices.DeleteFunc(slices.Clone(g.Details), VIP.Plain)) > detailed {
		f.addf(path, "has details of an address that it does not list, or two sets of details of one")
	}
}

// CheckGroupName reports why name cannot refer to a group. It accepts default, the name of the addresses outside of groups.
func CheckGroupName(name string) error {
	if name == "" || len(name) > MaxName || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789._-") != "" {
		return fmt.Errorf("%q is not a name of 1 to %d characters from a-z, 0-9, '.', '_' and '-'", name, MaxName)
	}
	return nil
}

// checkDirector reports why entry is neither the name nor the cluster address of any possible director.
func checkDirector(entry string) error {
	const maxName = 63
	_, notAddress := netip.ParseAddr(entry)
	_, notWithPort := netip.ParseAddrPort(entry)
	isName := entry != "" && strings.Trim(entry, "abcdefghijklmnopqrstuvwxyz0123456789.-") == ""
	if len(entry) > maxName || !isName && (notAddress != nil && notWithPort != nil || strings.Contains(entry, "%")) {
		return fmt.Errorf("%.80q is neither a director's name (up to %d characters from a-z, 0-9, '.' and '-') nor its cluster address", entry, maxName)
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

// checkRouting reports the routes and rules of g and v that do not fit together. Each must be valid, and they must be apart.
func (g Groups) checkRouting(v VIPs) error {
	var f fields
	if len(g.only(false)) > 0 {
		validateRouting(&f, v, g)
	}
	return f.err()
}

// checkForwarding reports a port list, or the first destination of s, that cannot work because s is in an anycast group. g must be normalized.
func (g Groups) checkForwarding(s *Service) error {
	group := g.of(s.Key.Addr)
	if group == nil || !group.Everywhere {
		return nil
	}
	if s.Key.IsList() {
		return &FieldError{Path: "service", Reason: fmt.Sprintf(
			"a port list cannot be in the anycast group %s, whose directors protect moving connections port by port; write a service for each port", group.Name)}
	}
	for i, d := range s.Destinations {
		if d.Forward == Masq {
			return &FieldError{Path: fmt.Sprintf("destinations[%d].forward", i), Reason: fmt.Sprintf(
				"masq to %s cannot work in the anycast group %s, because replies may reach a director that does not know the connection; use tunnel or droute", d.Addr, group.Name)}
		}
	}
	return nil
}
