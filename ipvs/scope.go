package ipvs

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// MaxScope is the largest number of areas in a Scope.
const MaxScope = 64

// Scope is a part of a table: the services in some areas. The empty scope is the whole table, with its
// settings. A scope limits only changes: all teams share the history, the results of checks and the limits on the
// table's size.
type Scope []Area

// ScopeText is a Scope in the form of Scope.String, which is comparable.
type ScopeText string

// Scope parses t. Invalid parts select nothing.
func (t ScopeText) Scope() (s Scope) {
	if t != "" {
		s, _ = ParseScope(string(t))
	}
	return s
}

// following returns t with the new key of each edited port list.
func (t ScopeText) following(edited map[ServiceKey]ServiceKey) ScopeText {
	scope := t.Scope()
	for i, a := range scope {
		scope[i].Service = cmp.Or(edited[a.Service], a.Service)
	}
	return ScopeText(scope.String())
}

// Area selects services: those with an address in Prefix, or the single one with the key Service.
// Exactly one field is set. Area is comparable.
type Area struct {
	Prefix  netip.Prefix // masked
	Service ServiceKey
}

// OutsideError means that a change affects something outside its scope.
type OutsideError struct {
	Object string // a service, or the settings of the table
}

// Error implements error.
func (e *OutsideError) Error() string { return "may not change " + e.Object }

// ParseArea reads ADDRESS/LENGTH, ADDRESS or the key of a service.
func ParseArea(s string) (Area, error) {
	if strings.Contains(s, "://") {
		key, err := ParseServiceKey(s)
		return Area{Service: key}, err
	}
	prefix, err := ParsePrefix(s)
	return Area{Prefix: prefix.Masked()}, err
}

// String returns the form that ParseArea reads.
func (a Area) String() string {
	if a.Prefix.IsValid() {
		return a.Prefix.String()
	}
	return a.Service.String()
}

// MarshalText implements encoding.TextMarshaler.
func (a Area) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *Area) UnmarshalText(b []byte) (err error) {
	*a, err = ParseArea(string(b))
	return err
}

// has reports whether the service with key k is in a.
func (a Area) has(k ServiceKey) bool {
	if !a.Prefix.IsValid() {
		return a.Service == k
	}
	return k.Addr.IsValid() && a.Prefix.Contains(k.Addr)
}

// covers reports whether every service in o is in a.
func (a Area) covers(o Area) bool {
	if !o.Prefix.IsValid() {
		return a.has(o.Service)
	}
	return a.Prefix.IsValid() && a.Prefix.Bits() <= o.Prefix.Bits() && a.Prefix.Contains(o.Prefix.Addr())
}

// Validate returns an error if s has more than MaxScope areas.
func (s Scope) Validate() error {
	if len(s) > MaxScope {
		return fmt.Errorf("%d prefixes and services, the limit is %d", len(s), MaxScope)
	}
	return nil
}

// String lists the areas, separated by commas.
func (s Scope) String() string {
	var texts []string
	for _, a := range s {
		texts = append(texts, a.String())
	}
	return strings.Join(texts, ",")
}

// Has reports whether the service with key k is in s.
func (s Scope) Has(k ServiceKey) bool {
	return len(s) == 0 || slices.ContainsFunc(s, func(a Area) bool { return a.has(k) })
}

// Covers reports whether s includes everything in o.
func (s Scope) Covers(o Scope) bool {
	if len(s) == 0 {
		return true
	}
	return len(o) > 0 && !slices.ContainsFunc(o, func(part Area) bool {
		return !slices.ContainsFunc(s, func(a Area) bool { return a.covers(part) })
	})
}

// Check returns an *OutsideError if have and next differ in something outside of s.
func (s Scope) Check(have, next Table) error {
	if len(s) == 0 {
		return nil
	}
	if have.Difference(next).Settings {
		return &OutsideError{"the settings of the table"}
	}
	for before, after := range Unshared(have, next) {
		switch {
		case before == nil && !s.Has(after.Key):
			return &OutsideError{after.Key.String()}
		case before != nil && !s.Has(before.Key) && (after == nil || !before.Equal(after)):
			return &OutsideError{before.Key.String()}
		}
	}
	return nil
}

// Replace returns the table in which the services in s are those of d, and everything else comes from t. d may
// repeat what t has outside of s. If it has something else there, the error is an *OutsideError. Validation
// errors are those of Document.Table.
func (s Scope) Replace(t Table, d Document) (Table, error) {
	if len(s) > 0 {
		d = s.complete(d, t)
	}
	next, err := d.Table()
	if err != nil {
		return Table{}, err
	}
	next = t.Replace(next)
	return next, s.Check(t, next)
}

// complete adds to d the parts of t outside s that d omits. The services of d keep their indexes, which errors
// name.
func (s Scope) complete(d Document, t Table) Document {
	settings := t.Settings()
	if d.Sync == nil {
		d.Sync = settings.Sync
	}
	if d.Timeouts == nil {
		d.Timeouts = settings.Timeouts
	}
	if d.PersistentClients == "" {
		d.PersistentClients = settings.PersistentClients
	}
	if d.VIPs == nil {
		d.VIPs = settings.VIPs
	}
	if len(d.Groups) == 0 {
		d.Groups = settings.Groups
	}
	if d.Checks == nil {
		d.Checks = settings.Checks
	}
	listed := map[ServiceKey]bool{}
	for _, service := range d.Services {
		listed[service.Key] = true
	}
	d.Services = slices.Clone(d.Services)
	for service := range t.Services() {
		if !s.Has(service.Key) && !listed[service.Key] {
			d.Services = append(d.Services, *service)
		}
	}
	return d
}

// Restore returns the table in which the services in s are those of former, and everything else comes from t.
func (s Scope) Restore(t, former Table) (Table, error) {
	if len(s) == 0 {
		return t.Replace(former), nil
	}
	var d Document
	for service := range former.Services() {
		if s.Has(service.Key) {
			d.Services = append(d.Services, *service)
		}
	}
	return s.Replace(t, d)
}

// Count returns the number of services of t that are in s.
func (s Scope) Count(t Table) int {
	if len(s) == 0 {
		return t.Len()
	}
	n := 0
	for service := range t.Services() {
		if s.Has(service.Key) {
			n++
		}
	}
	return n
}

// ParseScope reads comma-separated areas. An empty string is an error. A port or a range after a comma continues
// a port list.
func ParseScope(text string) (Scope, error) {
	var s Scope
	var errs []error
	var parts []string
	for part := range strings.SplitSeq(text, ",") {
		part = strings.TrimSpace(part)
		if last := len(parts) - 1; last >= 0 && isPorts(part) && strings.Contains(parts[last], "://") && strings.Count(parts[last], ",") < MaxPortRanges {
			parts[last] += "," + part
		} else {
			parts = append(parts, part)
		}
	}
	for _, part := range parts {
		a, err := ParseArea(part)
		errs = append(errs, err)
		s = append(s, a)
	}
	return s, errors.Join(append(errs, s.Validate())...)
}

func isPorts(s string) bool { return s != "" && strings.Trim(s, "0123456789-") == "" }
