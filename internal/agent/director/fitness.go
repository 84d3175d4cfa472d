package director

import (
	"math"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// eligibility is the input for the eligibility of a director as the owner of one slot.
type eligibility struct {
	slot     slot.ID
	slots    *slot.Map
	placed   *ingress.Placement // nil before the table is known
	now      time.Time
	running  time.Duration // since the agent started
	active   bool          // this node has the slot's lease
	set      fsm.Director
	caughtUp bool     // with the leader, since the agent started
	synced   bool     // the kernel knows the slot's connections
	knows    slot.Set // the slots for which that is so
	kernel   reconcile.Status
	vips     vip.Status    // zero when this node takes no VIPs
	unmapped []fault.Fault // VIPs without an interface on this node
	lacking  int           // VIPs of the slot that its owner does not have
	tracked  []fault.Fault // of all slots
	optional int           // entries of track with "optional: true"
	attach   []fault.Fault // of vip.attach
	anycast  []fault.Fault // of anycast addresses
	unmet    []fault.Fault // needs of the table whose lack costs clients
	noted    []fault.Fault // the other unmet ones
	layout   *fault.Layout
	primary  bool // the slot's VIPs follow a primary
	tracks   tracked.Cluster
	replica  *fault.Fault // nil: none
	disk     *fault.Fault // nil: none
	bypassed bool         // the others commit changes that this node cannot store
}

// KnowsConnections reports whether a planned move to this director would lose no connection. Unlike Fitness,
// it does not give up waiting for the proof.
func (d *Director) KnowsConnections() bool {
	if !d.connections.Needed(d.replica.State().Table()) {
		return true
	}
	r := d.role.Get()
	if c := d.connections.Report(r).Connections; c != nil {
		return c.Known
	}
	return r.Synced // this director cannot compare connections
}

// Standing returns why this director lacks something that it needs for a slot, or "", and its preference. A result
// that has been missing for a short time, as at every start, is no such lack.
func (d *Director) Standing(id slot.ID) (lacks string, preference int) {
	return d.share(d.hostState(d.role.Get()), id).standing()
}

func (h eligibility) standing() (lacks string, preference int) {
	h.tracked = slices.DeleteFunc(h.tracked, func(f fault.Fault) bool {
		missing := f.Code == fault.TrackedUnknown || f.Code == fault.PrimaryUnknown
		return f.NoFaultHook || f.OwnerOnly || missing && h.now.Sub(f.Since) < fault.TrackedUnknown.Rule().CountsAfter.Active+f.Lag
	})
	f := h.fitness()
	if fault.Class(f.Class)&(fault.ClassIsolated|fault.ClassLinkDown) != 0 {
		lacks = strings.Join(f.Reasons, "; ")
	}
	return lacks, f.Preference
}

// eligible reports whether nothing speaks against a director with fitness f.
func eligible(f cluster.Fitness) bool { return f.Class == 0 && !f.Barred }

// eligibility gathers the input for the eligibility of this director, in role r, as the active one.
func (d *Director) eligibility(r role.Role) eligibility { return d.share(d.hostState(r), slot.Default) }

// share completes the result of hostState for a slot.
func (d *Director) share(h eligibility, id slot.ID) eligibility {
	d.turnTo(&h, id)
	return h
}

// turnTo is share in place, because an eligibility is too large to copy for each group.
func (d *Director) turnTo(h *eligibility, id slot.ID) {
	h.slot, h.active, h.synced = id, d.role.Lease(id) > d.started+h.running, h.knows.Has(id)
	if h.lacking = 0; h.active {
		h.lacking = max(h.placed.Count(id)-h.vips.Slot(id).HeldCount, 0)
	}
	h.primary = h.tracks.Follows(h.group())
}

// group returns the name of the slot's group.
func (h *eligibility) group() string { return h.slots.Name(h.slot) }

// hostState gathers the input that all slots share.
func (d *Director) hostState(r role.Role) eligibility {
	state := d.replica.State()
	h := eligibility{
		now:      time.Now(),
		running:  boottime.Now() - d.started,
		slots:    r.Slots,
		placed:   r.VIPs,
		set:      state.Director(d.cfg.Node),
		caughtUp: r.CaughtUp,
		kernel:   d.loop.Status(),
		vips:     d.path.Status(),
		tracked:  d.tracker.Faults(),
		replica:  d.replica.RankedFault(),
		optional: d.tracker.Optional(),
	}
	h.disk, h.bypassed = d.replica.DiskFault()
	h.layout = d.layout.Load().For(state.Table())
	d.layout.Store(h.layout)
	if d.announcer != nil {
		h.anycast = d.announcer.Status().Faults
	}
	cfg := d.settings.Get()
	h.followPrimary(cfg, d.tracks.All(cfg, d.node.Declarations()))
	d.doubtPrimary(&h)
	if f := d.servers.CutOff(); f != nil {
		h.tracked = append(slices.Clone(h.tracked), *f)
	}
	if list := d.isolation(); len(list) > 0 {
		h.tracked = slices.Concat(h.tracked, list)
	}
	if d.attach != nil {
		h.attach = d.attach()
	}
	if d.lacks != nil {
		h.unmet, h.noted = d.lacks()
	}
	needless := !d.connections.Needed(state.Table())
	if needless || r.Warm {
		h.knows = r.Slots.InUse()
	}
	h.knows = h.knows.With(slot.Default, needless || r.Synced)
	if m := r.VIPs; m != nil && m.Unfit {
		h.unmapped = m.Refused
	}
	return h
}

// faults returns the faults that may make this director ineligible, or keep it from serving groups.
func (h *eligibility) faults() []fault.Fault {
	var list []fault.Fault
	if !h.caughtUp {
		list = append(list, fault.Fault{
			Code: fault.CatchingUp, Since: h.now.Add(-h.running),
			Message: "not yet caught up with the leader; the kernel is not programmed until then",
		})
	}
	if h.replica != nil {
		list = append(list, *h.replica)
	}
	if h.disk != nil {
		list = append(list, *h.disk)
	}
	// The newest first: it explains a move, and an older one is probably shared.
	list = append(list, h.tracked...)
	slices.SortStableFunc(list[len(list)-len(h.tracked):], func(a, b fault.Fault) int { return b.Since.Compare(a.Since) })
	list = append(list, h.kernel.Errors...)
	list = append(list, h.kernel.StandIns...)
	list = append(list, h.unmet...)
	if h.kernel.LastFull.IsZero() {
		list = append(list, fault.Fault{Code: fault.NotProgrammed, Message: "the kernel is being programmed"})
	}
	for _, name := range h.vips.Down {
		f := fault.Fault{Code: fault.VIPLink, Subject: fault.Subject{Interface: name}, Message: "the VIP interface is down: " + name, Remedy: "ip link set " + name + " up, or repair its link"}
		if slices.Contains(h.vips.Missing, name) {
			f.Message, f.Remedy = "there is no interface "+name, ""
		}
		list = append(list, f)
	}
	list = append(list, h.vipFaults()...)
	list = append(list, h.attach...)
	list = append(list, h.anycast...)
	if h.set.Drained {
		list = append(list, fault.Fault{Code: fault.Drained, Message: lease.DrainedByOperator})
	}
	// The active director's kernel has all connections. A kernel that cannot be programmed gets none, and directors that
	// share such a fault must rank alike.
	if !h.synced && !h.active && !h.unprogrammable() {
		list = append(list, fault.Fault{Code: fault.NotSynced, Message: "connection table not yet synchronised"})
	}
	return list
}

// unprogrammable reports whether a fault of the whole kernel counts against this director.
func (h *eligibility) unprogrammable() bool {
	return slices.ContainsFunc(h.kernel.Errors, func(f fault.Fault) bool { return f.Class(h.now, h.active) == fault.ClassNotServing })
}

// vipFaults returns the VIP faults, excluding those of their interfaces.
func (h *eligibility) vipFaults() []fault.Fault {
	list := slices.Clone(h.unmapped)
	for _, f := range h.vips.Errors {
		f.Object = "vip " + f.Object
		list = append(list, f)
	}
	return list
}

// activeFaults returns those of faults that concern the slot. Optional checks and an old table do not rank primaries:
// they could only take the address from one to another.
func (h *eligibility) activeFaults() []fault.Fault {
	return slices.DeleteFunc(h.faults(), func(f fault.Fault) bool {
		minor := f.OnlyRanks() || f.Code == fault.OldTable
		return !h.concerns(f) || minor && h.movesPrimary()
	})
}

// concerns reports whether f concerns the addresses of the slot, or the work of their owner.
func (h *eligibility) concerns(f fault.Fault) bool {
	ofLink := f.Code.Rule().Scope == fault.OfVIPs && !f.Address.IsValid()
	return h.layout.Concerns(f, h.slots.Name(h.slot)) && !(ofLink && h.placed.Spares(h.slot, f.Interface))
}

// fitness returns how well this director could serve the slot. Its rank, triedFitness, also counts optional checks.
func (h eligibility) fitness() cluster.Fitness {
	return h.fitnessWith(slices.DeleteFunc(h.activeFaults(), fault.Fault.OnlyRanks))
}

// fitnessWith combines the classes of faults, and gives the reasons of the most serious first.
func (h *eligibility) fitnessWith(faults []fault.Fault) cluster.Fitness {
	f := cluster.Fitness{Preference: h.set.Preference}
	if len(faults) == 0 {
		return f
	}
	bar := h.bar()
	if bar != nil {
		f.Barred, f.Reasons = true, []string{sentence(*bar)}
	}
	reasons := map[fault.Class][]string{}
	for i, one := range faults {
		class := one.Class(h.now, h.active)
		if class == 0 {
			continue
		}
		f.Class |= int(class)
		// Every start has a moment without results, which the active director does not count.
		if one.Code != fault.TrackedUnknown || one.Class(h.now.Add(one.Lag), true) != 0 {
			f.Settle = max(f.Settle, one.HeadStart())
		}
		sum := &f.Weights[bits.TrailingZeros(uint(class))]
		*sum = uint16(min(int(*sum)+h.weight(one, faults[:i]), math.MaxUint16))
		if !one.Code.Rule().Bars && (bar == nil || one != *bar) {
			reasons[class] = append(reasons[class], sentence(one))
		}
	}
	for _, class := range fault.Classes {
		switch list := reasons[class]; {
		case len(list) == 0:
		case class == fault.ClassNotServing: // the other faults follow from the first
			f.Reasons = append(f.Reasons, list[0])
		case class == fault.ClassIsolated:
			f.Reasons = append(f.Reasons, list...)
		default:
			f.Reasons = append(f.Reasons, shorten.AndMore(list[0], len(list)))
		}
	}
	return f
}

// wholeWeight exceeds the number of single objects whose faults are listed.
const wholeWeight = 4 * max(vip.MaxListed, reconcile.MaxListed)

// weight returns how much f adds to the faults of its class, after those in before.
func (h eligibility) weight(f fault.Fault, before []fault.Fault) int {
	fails := func(o fault.Fault) bool {
		return o.Subject == f.Subject && o.Optional == f.Optional && o.Code != f.Code && o.Class(h.now, h.active) != 0
	}
	counts := func(codes ...fault.Code) bool {
		return slices.ContainsFunc(before, func(o fault.Fault) bool { return slices.Contains(codes, o.Code) && o.Class(h.now, h.active) != 0 })
	}
	switch rule := f.Code.Rule(); {
	case f.Code == fault.TrackedUnknown && slices.ContainsFunc(h.tracked, fails): // its last result counts already
		return 0
	case rule.Class == fault.ClassNotServing && counts(f.Code): // one cause, reported for many objects
		return 0
	case f.Code == fault.NotProgrammed && counts(fault.NoIPVS, fault.Kernel): // its cause counts already
		return 0
	case f.Code == fault.VIPAddresses: // an owner that gets some of its addresses does better than one that gets none
		return wholeWeight + h.lacking
	case f.Code == fault.NoScheduler && counts(f.Code): // all its services together are like one optional check
		return 0
	case f.Code == fault.NotSynced: // no optional check and no scheduler is worth the connections
		return 2 + h.optional
	case rule.Whole:
		return wholeWeight
	}
	return 1
}

// bars returns the faults that forbid this director to serve some group. Missing results come first, and required
// checks last.
func (h eligibility) bars() (list []fault.Fault) {
	var required []fault.Fault
	for _, f := range h.tracked {
		if f.Code == fault.PrimaryUnknown {
			list = slices.Insert(list, 0, f)
		} else if f.Code.Rule().Bars {
			list = append(list, f)
		} else if f.Bars(h.now, h.active) {
			required = append(required, f)
		}
	}
	return append(list, required...)
}

// bar returns the fault that forbids this director to serve the slot, or nil.
func (h eligibility) bar() *fault.Fault {
	list := h.bars()
	if i := slices.IndexFunc(list, func(f fault.Fault) bool { return f.CountsFor(h.group()) }); i >= 0 {
		return &list[i]
	}
	return nil
}

// sentence describes f in one line.
func sentence(f fault.Fault) string {
	if f.Optional && f.OnlyRanks() {
		return "an optional check does not pass: " + f.Message
	}
	if f.Required && !f.Code.Rule().Bars {
		return "may not serve, because a required check does not pass: " + f.Message
	}
	switch f.Code {
	case fault.NoIPVS, fault.Kernel:
		return "the kernel cannot be programmed: " + f.Message
	case fault.NotPrimary:
		return "not the primary: " + f.Message
	case fault.Disk:
		if f.Object != "" {
			return "cannot record the services of this cluster: " + f.Message
		}
	case fault.Sync:
		return "connections are not synchronised: " + f.Message
	case fault.Refused:
		return "the kernel refuses " + f.Object + ": " + f.Message
	}
	if f.Object == "" || f.Code.Rule().Group == fault.Tracked { // then the message names the object
		return f.Message
	}
	return shorten.AndMore(f.Object, f.More+1) + ": " + f.Message
}
