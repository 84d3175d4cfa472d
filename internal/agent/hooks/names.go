package hooks

import (
	"maps"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
)

// PublicNames returns the names that the status shows anyway, so that a command's output need not hide them.
func PublicNames(cfg *configs.Config, state cluster.State) []string {
	names := slices.AppendSeq([]string{cfg.Node}, maps.Keys(cfg.Hooks.Groups))
	for _, t := range cfg.Track {
		names = append(names, t.Unit, t.Process, t.Interface)
		names = append(names, t.Groups.List()...)
	}
	for _, m := range state.Members {
		names = append(names, m.Name)
	}
	for _, g := range state.Groups {
		names = append(names, g.Name)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}
