package ipvs

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/strictjson"
)

// Checks are the definitions of a table's health checks, sorted by name. The document form is an
// object with the names as keys.
type Checks []Check

// builtin are the checks that need no definition. A definition with the same name replaces them.
var builtin = Checks{
	{Name: "ping", Ping: &PingCheck{}},
	{Name: "tcp", TCP: &TCPCheck{}},
}

// Find returns the definition with that name, which may be builtin.
func (c Checks) Find(name string) (Check, bool) {
	for _, list := range []Checks{c, builtin} {
		if i, found := slices.BinarySearchFunc(list, name, func(c Check, name string) int { return strings.Compare(c.Name, name) }); found {
			return list[i], true
		}
	}
	return Check{}, false
}

// Equal reports whether c and o have the same definitions.
func (c Checks) Equal(o Checks) bool {
	if len(c) != len(o) || len(c) == 0 || &c[0] == &o[0] {
		return len(c) == len(o)
	}
	return slices.EqualFunc(c, o, Check.Equal)
}

// normalize returns a sorted copy of c.
func (c Checks) normalize() Checks {
	c = slices.Clone(c)
	slices.SortFunc(c, func(a, b Check) int { return strings.Compare(a.Name, b.Name) })
	return c
}

// Validate reports all invalid definitions, as joined FieldErrors with paths like
// "checks.web.timeout".
func (c Checks) Validate() error {
	var f fields
	if len(c) > MaxChecks {
		f.addf("checks", "%d definitions, the limit is %d", len(c), MaxChecks)
		return f.err()
	}
	for _, check := range c {
		f.addAll("checks."+check.Name, check.Validate())
	}
	if text, err := json.Marshal(c); err != nil || len(text) > MaxCheckBytes {
		f.addf("checks", "the definitions have %d bytes, the limit is %d", len(text), MaxCheckBytes)
	}
	return f.err()
}

// MarshalJSON writes an object with the names as keys, in sorted order.
func (c Checks) MarshalJSON() ([]byte, error) {
	byName := make(map[string]Check, len(c))
	for _, check := range c {
		byName[check.Name] = check
	}
	return json.Marshal(byName) // encoding/json sorts the keys
}

// UnmarshalJSON reads an object with the names as keys. Unknown fields are errors.
func (c *Checks) UnmarshalJSON(b []byte) error {
	var byName map[string]Check
	if err := strictjson.Decode(b, &byName); err != nil {
		return fmt.Errorf("checks: %w", err)
	}
	list := make(Checks, 0, len(byName))
	for _, name := range sortedKeys(byName) {
		check := byName[name]
		check.Name = name
		list = append(list, check)
	}
	if list.NeedRecords() {
		if err := refuseOptionalAnswer(b); err != nil {
			return err
		}
	}
	*c = list
	return nil
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// CheckNames are the names of the checks of a service or a destination. The type is comparable;
// its document form is a list. The zero value means that the list is left out: a service then
// has no checks, and a destination has those of its service.
type CheckNames string

// NoChecks is the empty list. It exempts a destination from the checks of its service.
const NoChecks CheckNames = ","

// CheckNamesOf returns the list of names, sorted and without duplicates.
func CheckNamesOf(names ...string) CheckNames {
	if len(names) == 0 {
		return NoChecks
	}
	return CheckNames(strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ","))
}

// List returns the names.
func (n CheckNames) List() []string {
	if n == "" || n == NoChecks {
		return nil
	}
	return strings.Split(string(n), ",")
}

// MarshalJSON writes the list of names.
func (n CheckNames) MarshalJSON() ([]byte, error) {
	return json.Marshal(append([]string{}, n.List()...))
}

// UnmarshalJSON reads a list of names.
func (n *CheckNames) UnmarshalJSON(b []byte) error {
	var names []string
	if err := json.Unmarshal(b, &names); err != nil || names == nil {
		return errors.New("checks: must be a list of names")
	}
	for _, name := range names {
		if err := CheckCheckName(name); err != nil {
			return err
		}
	}
	*n = CheckNamesOf(names...)
	return nil
}

// validate reports names that are not valid, or that defined lacks.
func (n CheckNames) validate(defined Checks) error {
	names := n.List()
	if len(names) > MaxServiceChecks {
		return fmt.Errorf("has %d checks, the limit is %d", len(names), MaxServiceChecks)
	}
	for _, name := range names {
		if err := CheckCheckName(name); err != nil {
			return err
		}
		if _, found := defined.Find(name); !found {
			return fmt.Errorf("there is no check %q: define it under checks", name)
		}
	}
	return nil
}

// ChecksOf returns the names of the checks that d has as a destination of s.
func (s *Service) ChecksOf(d Destination) CheckNames {
	if d.Checks != "" {
		return d.Checks
	}
	return s.Checks
}

// Checked reports whether a destination of s has a check.
func (s *Service) Checked() bool {
	return slices.ContainsFunc(s.Destinations, func(d Destination) bool { return len(s.ChecksOf(d).List()) > 0 })
}

// checkReferences reports checks that s and its destinations name and that are not defined.
func (s *Service) checkReferences(defined Checks) error {
	var f fields
	f.add("checks", s.Checks.validate(defined))
	inherited := s.Checks.throughService(defined)
	for i, d := range s.Destinations {
		if d.Checks == "" && (s.Checks == "" || d.Addr.Port() != 0 && !inherited) {
			continue
		}
		err := d.Checks.validate(defined)
		if err == nil {
			err = s.ChecksOf(d).checkThrough(defined, s, d)
		}
		if err == nil && d.Addr.Port() == 0 {
			err = s.ChecksOf(d).needPort(defined, s, d)
		}
		if err != nil { // in a large table, paths cost more than all checks
			f.add(fmt.Sprintf("destinations[%d].checks", i), err)
		}
	}
	return f.err()
}

// needPort reports a check that has no port for d, whose port is 0.
func (n CheckNames) needPort(defined Checks, s *Service, d Destination) error {
	for _, name := range n.List() {
		c, found := defined.Find(name)
		switch {
		case !found || c.Port != 0 || c.Ping != nil || c.Exec != nil:
		case s.Key.IsList():
			return fmt.Errorf("check %q needs a port, because a port list has several: define it with port, or use the flag --check-port", name)
		default:
			return fmt.Errorf("check %q needs a port, because the destination %s has none", name, d.Addr.Addr())
		}
	}
	return nil
}
