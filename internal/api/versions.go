package api

import (
	"maps"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// MixedVersions returns a note if the members do not all run the same version. It ignores those of unknown version.
func MixedVersions(members []Member) []Fault {
	names := map[string][]string{}
	for _, m := range members {
		if m.Version != "" {
			names[m.Version] = append(names[m.Version], m.Name)
		}
	}
	if len(names) < 2 {
		return nil
	}

	var parts []string
	for _, version := range slices.Sorted(maps.Keys(names)) {
		parts = append(parts, version+" on "+strings.Join(names[version], ", "))
	}

	rule := fault.Versions.Rule()
	return []Fault{{
		Code: string(fault.Versions), Severity: Severity(rule.Severity), Nodes: []string{},
		Message: "the versions differ: " + strings.Join(parts, "; "), Remedy: rule.Remedy,
	}}
}
