package director

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// anyGroup stands for the groups that no check names.
const anyGroup = ""

// followPrimary bars this director from the groups for which it does not pass another director's primary checks. all
// begins with the checks of cfg.
func (h *eligibility) followPrimary(cfg *configs.Config, all tracked.Cluster) {
	h.tracks = all
	if !slices.ContainsFunc(all[1:], tracked.Director.HasPrimary) {
		return
	}
	groups := h.possibleGroups()
	own := all[0]
	borrowed, lacked := make([][]string, len(own.Checks)), map[[2]string][]string{}
	var order [][2]string
	for _, group := range groups {
		b := all.Bind(own, group)
		if key := [2]string{b.Lacks, b.By}; b.Lacks != "" {
			if lacked[key] = append(lacked[key], group); len(lacked[key]) == 1 {
				order = append(order, key)
			}
		}
		for _, i := range b.Checks {
			if c := own.Checks[i]; !c.Primary || !c.Covers(group) {
				borrowed[i] = append(borrowed[i], group)
			}
		}
	}
	scope := func(names []string) ipvs.GroupNames {
		if len(names) == len(groups) {
			return ipvs.GroupNames{}
		}
		return ipvs.GroupNamesOf(slices.DeleteFunc(names, func(name string) bool { return name == anyGroup })...)
	}
	named := func(names []string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return name != anyGroup })
	}
	for i, names := range borrowed {
		if named(names) {
			h.promote(track.Object(cfg.Track[i]), scope(names))
		}
	}
	for _, key := range order {
		if !named(lacked[key]) {
			continue
		}
		name, by, groups := key[0], key[1], scope(lacked[key])
		message := "never serves" + ofGroups(groups.List()) + ", because it does not track " + name + " with primary: true, as " + by + " does"
		if slices.ContainsFunc(own.Checks, func(c tracked.Check) bool { return c.Name == name }) {
			message += "; its own entry of that name tests something else"
		}
		h.tracked = append(h.tracked, fault.Fault{
			Code: fault.PrimaryUnknown, Subject: fault.Subject{Tracked: name, Groups: groups}, Object: name, Since: h.now.Add(-h.running),
			Message: message, Remedy: fault.TrackDiffers.Rule().Remedy,
		})
	}
}

// presentGroups returns the names of the groups that exist, sorted.
func (h *eligibility) presentGroups() []string {
	groups := append(h.layout.Names(), slot.DefaultName)
	for id := range h.slots.InUse().All() { // the role may be behind the table
		groups = append(groups, h.slots.Name(id))
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// possibleGroups returns the names of all groups that may exist, sorted.
func (h *eligibility) possibleGroups() []string {
	groups := append(h.presentGroups(), anyGroup)
	for _, d := range h.tracks {
		for _, c := range d.Checks {
			if c.Primary {
				groups = append(groups, c.Groups.List()...)
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// primaryHandicap keeps failbacks away from the slots of which this director is the primary. A failback goes from one
// eligible director to another, so both checks would pass, as in a switchover. Only its end shows which database stays.
func (h eligibility) primaryHandicap() (list []cluster.Handicap) {
	var primary slot.Set
	for h.slot = range h.slots.InUse().All() {
		primary = primary.With(h.slot, h.tracks.Follows(h.group()) && h.bar() == nil)
	}
	if primary != 0 {
		list = append(list, cluster.Handicap{
			Key: string(fault.TwoPrimaries), Why: "the primary check passes too, so two directors claim to be the primary",
			Remedy: fault.TwoPrimaries.Rule().Remedy, Pins: true, Spares: h.slots.InUse() &^ primary,
		})
	}
	// The primary check of an anycast group keeps no replica from being active, so a failback to the primary must go ahead.
	for _, group := range h.layout.ServeOne() {
		barred := slices.ContainsFunc(h.bars(), func(f fault.Fault) bool { return f.CountsFor(group) })
		if h.active && h.tracks.Follows(group) && !barred {
			return append(list, cluster.Handicap{
				Why: "the primary check of group " + group + " passes", Remedy: "switch the database over",
				Pins: true, Spares: h.slots.InUse().With(slot.Default, false),
			})
		}
	}
	return list
}

// movesPrimary reports whether an address that follows a primary moves with the slot.
func (h eligibility) movesPrimary() bool {
	return h.primary || h.slot == slot.Default && slices.ContainsFunc(h.layout.ServeOne(), h.tracks.Follows)
}

func ofGroups(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return " group " + shorten.AndMore(names[0], len(names))
}

// promote turns the faults of o into those of a check for the primary of these groups.
func (h *eligibility) promote(o track.Object, groups ipvs.GroupNames) {
	for i, f := range h.tracked {
		if f.Tracked != o.ID() || f.Groups != o.Groups || f.Code.Rule().Bars && f.Groups == groups {
			continue
		}
		if f.Code == fault.TrackedUnknown {
			f.Code = fault.PrimaryUnknown
		} else if !f.Code.Rule().Bars {
			f.Code = fault.NotPrimary
		}
		if f.Groups = groups; groups == o.Groups || groups.IsZero() {
			h.tracked[i] = f
		} else { // it still counts for its own groups
			h.tracked = append(h.tracked, f)
		}
	}
}
