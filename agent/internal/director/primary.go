package director

import (
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/track"
)

// PrimaryChecks names the entries of track with "primary: true", one on each line, followed by its
// groups. It is this node's cluster.Config.Requires.
func PrimaryChecks(cfg configs.Config) string {
	var names []string
	for _, t := range cfg.Track {
		if t.Primary {
			names = append(names, strings.Join(append([]string{checkName(cfg, t)}, t.Groups.List()...), beforeGroup))
		}
	}
	return strings.Join(names, "\n")
}

// beforeGroup is in no name of a check.
const beforeGroup = "\x00"

// checkName returns a name for t that is the same on all directors.
func checkName(cfg configs.Config, t configs.Tracked) string {
	kind, name := track.Object(t).Summary(cfg.Cluster.Address)
	return kind + " " + strings.ReplaceAll(name, "\n", " ")
}

// followsPrimary reports whether one of the checks with these groups counts for a group.
func followsPrimary(checks []ipvs.GroupNames, group string) bool {
	return slices.ContainsFunc(checks, func(groups ipvs.GroupNames) bool { return fault.Subject{Groups: groups}.CountsFor(group) })
}

// applyPrimary notes in h which groups follow a primary, by the track of cfg or by that of another director.
func (d *Director) applyPrimary(h *eligibility, cfg *configs.Config) {
	for _, t := range cfg.Track {
		if t.Primary {
			h.primaries = append(h.primaries, t.Groups)
		}
	}
	if slices.ContainsFunc(h.primaries, ipvs.GroupNames.IsZero) {
		return
	}
	if checks, by := d.node.Required(); checks != "" {
		h.followPrimary(*cfg, checks, by)
	}
}

// followPrimary applies the PrimaryChecks of another director to the groups for which this one has none. Without that,
// one forgotten entry would let a replica take the VIPs in a switchover, and keep them. The same check without the
// key counts as if it had the key, so the key can be added and removed one node at a time.
func (h *eligibility) followPrimary(cfg configs.Config, checks, by string) {
	own := h.primaries
	for line := range strings.SplitSeq(checks, "\n") {
		words := strings.Split(line, beforeGroup)
		name, groups := words[0], words[1:]
		if len(own) > 0 {
			if len(groups) == 0 {
				groups = append(h.layout.Names(), slot.DefaultName)
			}
			if groups = slices.DeleteFunc(groups, func(g string) bool { return followsPrimary(own, g) }); len(groups) == 0 {
				continue
			}
		}
		scope, found := ipvs.GroupNamesOf(groups...), false
		h.primaries = append(h.primaries, scope)
		for _, t := range cfg.Track {
			if checkName(cfg, t) == name {
				found = true
				h.promote(track.Object(t), scope)
			}
		}
		if !found {
			h.tracked = append(h.tracked, fault.Fault{
				Code: fault.PrimaryUnknown, Subject: fault.Subject{Tracked: name, Groups: scope}, Object: name, Since: h.now.Add(-h.running),
				Message: "never serves" + ofGroups(groups) + ", because it does not track " + name + " with primary: true, as " + by + " does",
				Remedy:  fault.TrackDiffers.Rule().Remedy,
			})
		}
	}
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
