package director

import (
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/track"
)

// PrimaryChecks names the entries of track with "primary: true", one on each line. It is this node's
// cluster.Config.Requires.
func PrimaryChecks(cfg configs.Config) string {
	var names []string
	for _, t := range cfg.Track {
		if t.Primary {
			names = append(names, checkName(cfg, t))
		}
	}
	return strings.Join(names, "\n")
}

// checkName returns a name for t that is the same on all directors.
func checkName(cfg configs.Config, t configs.Tracked) string {
	kind, name := track.Object(t).Summary(cfg.Cluster.Address)
	return kind + " " + strings.ReplaceAll(name, "\n", " ")
}

// applyPrimary notes in h whether the VIPs follow a primary, by the track of cfg or by that of another director.
func (d *Director) applyPrimary(h *eligibility, cfg *configs.Config) {
	if h.primary = slices.ContainsFunc(cfg.Track, func(t configs.Tracked) bool { return t.Primary }); h.primary {
		return
	}
	if checks, by := d.node.Required(); checks != "" {
		h.primary = true
		h.followPrimary(*cfg, checks, by)
	}
}

// followPrimary applies the PrimaryChecks of another director to this one, which has none. Without that, one
// forgotten entry would let a replica take the VIPs in a switchover, and keep them. The same check without the
// key counts as if it had the key, so the key can be added and removed one node at a time.
func (h *eligibility) followPrimary(cfg configs.Config, checks, by string) {
	for name := range strings.SplitSeq(checks, "\n") {
		found := false
		for _, t := range cfg.Track {
			if checkName(cfg, t) == name {
				found = true
				h.promote(track.Object(t))
			}
		}
		if !found {
			h.tracked = append(h.tracked, fault.Fault{
				Code: fault.PrimaryUnknown, Subject: fault.Subject{Tracked: name}, Object: name, Since: h.now.Add(-h.running),
				Message: "never serves, because it does not track " + name + " with primary: true, as " + by + " does",
				Remedy:  fault.TrackDiffers.Rule().Remedy,
			})
		}
	}
}

// promote turns the faults of o into those of a check for the primary.
func (h *eligibility) promote(o track.Object) {
	for i, f := range h.tracked {
		switch {
		case f.Tracked != o.ID() || f.Code.Rule().Bars:
		case f.Code == fault.TrackedUnknown:
			h.tracked[i].Code = fault.PrimaryUnknown
		default:
			h.tracked[i].Code = fault.NotPrimary
		}
	}
}
