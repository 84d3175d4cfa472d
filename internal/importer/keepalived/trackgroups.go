package keepalived

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A trackUse says that a unit tracks an object.
type trackUse struct {
	entry  string // of "track", in YAML
	by     *unit
	linkOf *instance // the object is the interface of this instance; nil: a list names it

	at line
	// weighted means that a failure only lowers the priority.
	weighted bool
}

func linkEntry(name string) string { return trackEntry("interface: "+yamlText(name), false) }

// watched returns a test for the interfaces that the agent watches by itself, because their group has a VIP there.
func (r *router) watched() func(trackUse) bool {
	links := map[[2]string]bool{{"", linkEntry(r.main)}: true}
	for _, v := range r.vips {
		links[[2]string{v.unit.group, linkEntry(v.interfaceName)}] = true
	}
	return func(use trackUse) bool { return links[[2]string{use.by.group, use.entry}] }
}

// dropWatched removes the interfaces of instances that need no entry.
func (r *router) dropWatched() {
	watched := r.watched()
	r.tracked = slices.DeleteFunc(r.tracked, func(use trackUse) bool {
		return use.linkOf != nil && (watched(use) || use.linkOf.Has("dont_track_primary"))
	})
}

func withKey(entry, key string) string { return strings.TrimSuffix(entry, "}") + ", " + key + "}" }

// trackEntries returns the entries of "track". One that some group does not track names the groups that do.
func (r *router) trackEntries() (list []string) {
	all, users := map[string]bool{}, map[string]map[string]bool{}
	for _, u := range r.units {
		all[cmp.Or(u.group, slot.DefaultName)] = true
	}
	for _, use := range r.tracked {
		if users[use.entry] == nil {
			users[use.entry], list = map[string]bool{}, append(list, use.entry)
		}
		users[use.entry][cmp.Or(use.by.group, slot.DefaultName)] = true
	}
	for n, entry := range list {
		if !maps.Equal(users[entry], all) {
			list[n] = withKey(entry, "groups: "+yamlList(slices.Sorted(maps.Keys(users[entry]))))
		}
	}
	return list
}
