package director

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/director/primacy"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Primacy is the part of *primacy.Keeper that a Director uses.
type Primacy interface {
	Verdict(group string) primacy.Verdict
	Wake()
}

// followsPrimary reports whether any director has a primary check.
func (d *Director) followsPrimary() bool {
	return slices.ContainsFunc(d.tracks.All(d.settings.Get(), d.node.Declarations()), tracked.Director.HasPrimary)
}

// Judged implements primacy.Director.
func (d *Director) Judged() {
	d.wake.Tell()
	d.groupsChanged()
}

// Databases implements primacy.Director.
func (d *Director) Databases() primacy.View {
	if !d.followsPrimary() {
		return primacy.View{}
	}
	h := d.hostState(d.role.Get())
	return h.databases(d.served(&h))
}

// served returns the groups that this director serves with a lease, and those that it announces.
func (d *Director) served(h *eligibility) (leased, announced []string) {
	for id := range role.Owned(d.role, d.started+h.running).All() {
		leased = append(leased, h.slots.Name(id))
	}
	for _, g := range d.publishedGroups() {
		if g.State == api.GroupServing {
			announced = append(announced, g.Name)
		}
	}
	return leased, announced
}

// databases gathers the groups that follow the same checks of this director.
func (h *eligibility) databases(leased, announced []string) (v primacy.View) {
	index := map[string]int{}
	for _, group := range h.possibleGroups() {
		checks := h.tracks.Bind(h.tracks[0], group).Checks
		if checks == nil {
			continue
		}
		key := fmt.Sprint(checks)
		if _, known := index[key]; !known {
			index[key] = len(v.Databases)
			v.Databases = append(v.Databases, primacy.Database{})
		}

		db := &v.Databases[index[key]]
		db.Groups = append(db.Groups, group)
		db.Check, db.FailsFor = h.primaryCheck(group) // the same for all but anyGroup, which comes first
		db.Serves = db.Serves || slices.Contains(leased, group)
		db.Announces = db.Announces || slices.Contains(announced, group)
	}

	lostNetwork := func(f fault.Fault) bool {
		return f.Code == fault.TrackedGateway || f.Code == fault.TrackedInterface || f.Code == fault.VIPIsolated
	}
	v.CutOff = len(h.vips.Down) > 0 || slices.ContainsFunc(h.tracked, lostNetwork)
	return v
}

// primaryCheck returns the result of a group's primary checks, and for how long a failure may have lasted.
func (h *eligibility) primaryCheck(group string) (result primacy.Stance, failsFor time.Duration) {
	result = primacy.Passes
	for _, f := range h.tracked {
		switch {
		case !f.CountsFor(group):
		case f.Code == fault.PrimaryUnknown:
			return "", 0
		case f.Code == fault.NotPrimary:
			result = primacy.Fails
			failsFor = max(failsFor, h.now.Sub(f.Since)+f.Delay)
		}
	}
	return result, failsFor
}

// doubtPrimary bars this director from the groups whose primary checks it passes, if its database may be stale.
func (d *Director) doubtPrimary(h *eligibility) {
	if !slices.ContainsFunc(h.tracks, tracked.Director.HasPrimary) {
		return
	}
	leased, announced := d.served(h)
	served, now := slices.Concat(leased, announced), d.started+h.running

	groups := h.presentGroups()
	doubted := map[primacy.Verdict][]string{}
	var order []primacy.Verdict
	for _, group := range groups {
		if result, _ := h.primaryCheck(group); result != primacy.Passes || !h.tracks.Follows(group) {
			continue
		}
		v := d.primacy.Verdict(group)
		if v.Doubt = v.At(now, slices.Contains(served, group)); v.Doubt == primacy.None {
			continue
		}
		if doubted[v] == nil {
			order = append(order, v)
		}
		doubted[v] = append(doubted[v], group)
	}

	for _, v := range order {
		f := doubtFault(v.Doubt, nameOf(d.node.Declarations(), v.Incumbent), h.forcedTransfer(d.cfg.Node, doubted[v]))
		began := max(v.Since, d.started)
		if v.Doubt == primacy.Unconfirmed {
			began = max(began, v.Until)
		}
		f.Since = h.now.Add(began - now)
		if len(doubted[v]) < len(groups) {
			f.Groups = ipvs.GroupNamesOf(doubted[v]...)
		}
		h.tracked = append(slices.Clip(h.tracked), f)
	}
}

func nameOf(directors []cluster.Declaration, id string) string {
	if i := slices.IndexFunc(directors, func(d cluster.Declaration) bool { return d.ID == id }); i >= 0 {
		return directors[i].Name
	}
	return "another director"
}

// forcedTransfer returns the command that lifts a bar from the groups of one database. It prefers a group with one owner.
func (h *eligibility) forcedTransfer(node string, groups []string) string {
	command := "ipvs-ha transfer " + node + " --force"
	if slices.Contains(groups, slot.DefaultName) {
		return command
	}

	var leased string
	for id := range h.slots.InUse().All() {
		if name := h.slots.Name(id); slices.Contains(groups, name) {
			leased = cmp.Or(leased, name)
		}
	}
	return command + " --group " + cmp.Or(leased, groups[0])
}

// doubtFault returns the fault of a doubt, with its texts.
func doubtFault(doubt primacy.Doubt, incumbent, force string) fault.Fault {
	const passes = "the primary check passes, but "
	overrule := "; if this database is the true primary, run: " + force
	f := fault.Fault{Code: fault.StalePrimary, Remedy: "make this database a replica" + overrule}
	switch doubt {
	case primacy.Deposed:
		f.Message = passes + incumbent + " has served as the primary since this director did, so the database may be stale"
	case primacy.Contested:
		f.Message = passes + "it has passed beside that of " + incumbent + ", which served last, so the database may be stale"
		f.Remedy = "finish the switchover, or " + f.Remedy
	case primacy.Yields:
		f.Message = passes + "another director's has begun to pass since, so the database may be stale"
	case primacy.Early:
		f.Code = fault.PrimaryUnconfirmed
		f.Message = passes + "this director waits whether " + incumbent + ", which served last, returns as the primary"
		f.Remedy = "wait for up to 30 s" + overrule
	default:
		f.Code = fault.PrimaryUnconfirmed
		f.Message = passes + "too few nodes answer to tell whether another director has become the primary"
		f.Remedy = "start the other agents, or repair the network" + overrule
	}
	return f
}
