package ipvs

import (
	"encoding/json"
	"slices"
	"strings"
)

// GroupNames is a set of names of groups. Unlike a slice it is comparable. The zero value is empty.
type GroupNames struct {
	text string // sorted, and separated by spaces
}

// GroupNamesOf returns the set of these names, which must be valid.
func GroupNamesOf(names ...string) GroupNames {
	return GroupNames{strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), " ")}
}

// IsZero reports whether n is empty.
func (n GroupNames) IsZero() bool { return n.text == "" }

// Equal reports whether n and o have the same names.
func (n GroupNames) Equal(o GroupNames) bool { return n == o }

// List returns the sorted names, or nil.
func (n GroupNames) List() []string { return slices.Collect(strings.FieldsSeq(n.text)) }

// Has reports whether name is in n.
func (n GroupNames) Has(name string) bool {
	for one := range strings.FieldsSeq(n.text) {
		if one == name {
			return true
		}
	}
	return false
}

// MarshalJSON returns the names as a list.
func (n GroupNames) MarshalJSON() ([]byte, error) {
	return json.Marshal(append([]string{}, n.List()...))
}

// UnmarshalJSON reads a list of names. It does not check them.
func (n *GroupNames) UnmarshalJSON(data []byte) error {
	var names []string
	err := json.Unmarshal(data, &names)
	*n = GroupNamesOf(names...)
	return err
}
