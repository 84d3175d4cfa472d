package vip

import (
	"errors"
	"maps"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

const (
	// MaxListed is the maximum length of each list in a Status.
	MaxListed = 1000

	loggedObjects = 5 // faults per log line
	// logAfter is how long a fault lasts before it is logged. Each new VIP has a fault until
	// the ownership record contains it.
	logAfter = maxScanInterval / 2
)

// Fence is the state of the fence.
type Fence string

// States of the fence.
const (
	FenceShut    Fence = "shut"    // no packet to a VIP passes
	FenceOpen    Fence = "open"    // packets to VIPs pass until the lease ends
	FenceOff     Fence = "off"     // the configuration disables the fence
	FenceUnknown Fence = "unknown" // the kernel refused a change; an earlier permit still ends with its lease
)

// Status is the state of the VIPs on this host. It is a value: nobody writes to the memory
// that it refers to. Owner, Opening, Prepared and Fence concern slot.Default, and the other fields all slots.
type Status struct {
	Owner                bool         // the fence was opened, and the lease has not ended since
	Opening              bool         // the fence is about to be opened, or addresses are being added without a shut fence
	Prepared             bool         // the host has the addresses, behind the shut fence, before it has a lease: see Keeper.Prepare
	Held                 []netip.Addr // VIPs on the host; at most MaxListed
	HeldCount            int          // all VIPs on the host
	Down                 []string     // interfaces of VIPs that are missing, switched off or without carrier, sorted
	Missing              []string     // those of Down that this host does not have, sorted
	Addresses            []netip.Addr // of this host, except VIPs, loopback and link-local addresses; sorted
	MACs                 []fence.MAC  // of the interfaces with addresses, sorted
	Served               []netip.Addr // VIPs for which this host is also a real server, sorted
	Fence                Fence
	FenceKind            FenceKind     // in use: BPF, NFT or "off"
	FenceReason          string        // why that kind
	FenceLapses          uint64        // how many times the fence shut during a valid lease
	FenceLapse           time.Duration // for how long, the last time; at least
	FenceLapseEnd        time.Duration // since boot
	FenceLapseSlots      slot.Set
	FenceRebuilt         uint64     // how many times another program removed the fence, or a part of it
	AddressesRepaired    uint64     // how many times another program removed a VIP from the owner
	Repaired             netip.Addr // the last VIP that was removed and restored
	ForeignAnnouncements uint64     // ARP and neighbour advertisements by other hosts for VIPs of this owner
	Foreign              Foreign    // one of the latest foreign announcements
	// Errors lists at most MaxListed faults. A director with the code VIP or VIPWithoutLink
	// for an address cannot own the address, either now or after a failover.
	Errors     []fault.Fault
	ErrorCount int                    // all faults
	Warnings   []fault.Fault          // faults that do not prevent owning any VIP
	Mark       uint64                 // see Keeper.Place
	Groups     map[slot.ID]SlotStatus // the other slots, unless this host has nothing to do with them; see Slot
	// SlotLapses has the last lapse of the fence for each slot, or zero.
	SlotLapses [slot.Count]Lapse
	// Unannounced has the slots with a VIP whose first announcement waits for the limit on ARP frames.
	Unannounced slot.Set
}

// MayServe reports whether packets for VIPs may be accepted here.
func (s Status) MayServe() bool { return s.Owner || s.Opening }

// SlotStatus is the state of the VIPs of one slot. The fields mean the same as in Status.
type SlotStatus struct {
	Owner, Opening, Prepared bool
	Shut                     bool // the fence is known to drop their packets
	HeldCount                int  // an address that has changed slots counts for the one that it is on the host for
}

// MayServe reports whether packets for the slot's VIPs may be accepted here.
func (s SlotStatus) MayServe() bool { return s.Owner || s.Opening }

// Slot returns the state of a slot.
func (s Status) Slot(id slot.ID) SlotStatus {
	if id == slot.Default {
		d := SlotStatus{Owner: s.Owner, Opening: s.Opening, Prepared: s.Prepared, Shut: s.Fence == FenceShut, HeldCount: s.HeldCount}
		for _, g := range s.Groups {
			d.HeldCount -= g.HeldCount
		}
		return d
	}
	if g, ok := s.Groups[id]; ok {
		return g
	}
	return s.Fence.idleSlot()
}

// idleSlot returns the state of a slot that is not in Status.Groups.
func (f Fence) idleSlot() SlotStatus { return SlotStatus{Shut: f == FenceShut || f == FenceOpen} }

// serving returns the slots whose packets may be accepted here.
func (s *Status) serving() slot.Set {
	ids := slot.Set(0).With(slot.Default, s.MayServe())
	for id, g := range s.Groups {
		ids = ids.With(id, g.MayServe())
	}
	return ids
}

// Foreign is an announcement of this owner's VIP by another host.
type Foreign struct {
	Address netip.Addr
	MAC     string // of the other host
}

// failures holds the errors of a round, by fault code. They affect all of a host's VIPs, except for changeErrors.
type failures map[fault.Code]error

// set sets the error of a fault. A nil error clears the fault.
func (f failures) set(code fault.Code, err error) {
	if err == nil {
		delete(f, code)
	} else {
		f[code] = err
	}
}

// objects names the object of each code in failures.
var objects = map[fault.Code]string{
	fault.VIPServer: "real server", fault.VIPFence: "fence", fault.VIPAddresses: "addresses", fault.VIPRoutes: "routes", fault.VIPAnnouncements: "announcements",
}

// Status returns the current status.
func (k *Keeper) Status() Status {
	k.mu.Lock()
	defer k.mu.Unlock()

	// A slow fence can hold up Run until a lease has ended and returned. The old permit is no proof for the new lease.
	var outdated slot.Set
	for id := range k.opened.slots.All() {
		outdated = outdated.With(id, k.opened.since[id] != k.request.leases[id].since)
	}
	return k.status.opening(outdated)
}

// opened has the slots that Run owns, and the beginning of the lease for which each has its permit.
type opened struct {
	slots slot.Set
	since [slot.Count]time.Duration // 0 = the permit is older than the lease
}

func (k *Keeper) openedFor(r *request) opened {
	o := opened{slots: k.owned}
	for id := range k.owned.All() {
		if since := r.leases[id].since; since < k.guard.permits[id].end {
			o.since[id] = since
		}
	}
	return o
}

// Changed returns a channel that is closed when the status changes. To miss no change, call
// Changed before Status. A slot whose lease has ended and returned turns to Opening without notice.
func (k *Keeper) Changed() <-chan struct{} {
	return k.changed.Next()
}

// Resigned returns a channel that is closed when MayServe of any slot becomes false. It wakes its
// receivers, which let another host serve, before the receivers of Changed.
func (k *Keeper) Resigned() <-chan struct{} {
	return k.resigned.Next()
}

// publishOpening adds to the status that these slots are about to be opened.
func (k *Keeper) publishOpening(ids slot.Set) {
	s := k.status.opening(ids) // only Run writes it
	k.mu.Lock()
	defer k.mu.Unlock()
	k.status = s
}

// opening returns a copy of s in which these slots are not open yet, but may be at any time.
func (s Status) opening(ids slot.Set) Status {
	if ids.Has(slot.Default) {
		s.Owner, s.Opening = false, true
	}

	if ids.Groups() != 0 {
		s.Groups = maps.Collect(maps.All(s.Groups))
	}
	for id := range ids.Groups().All() {
		g := s.Slot(id)
		g.Owner, g.Opening = false, true
		s.Groups[id] = g
	}
	return s
}

// describeSlots fills in what s says about each slot.
func (k *Keeper) describeSlots(s *Status, r *request) {
	prepared, shut, now := k.waiting(r), k.guard.shutSlots(), k.now()
	s.Fence = k.guard.state(slot.Default)
	for id := range allSlots.All() {
		g := SlotStatus{
			Owner: k.owned.Has(id), Opening: (k.adding &^ shut).Has(id), Shut: shut.Has(id), HeldCount: k.heldCounts[id],
			Prepared: prepared.Has(id) || shut.Has(id) && now < min(r.leases[id].prepareUntil, k.guard.distrustedUntil),
		}
		switch {
		case id == slot.Default:
			s.Owner, s.Opening, s.Prepared = g.Owner, g.Opening, g.Prepared
		case g == s.Fence.idleSlot(), g == SlotStatus{Shut: true} && !k.guard.placement.inUse.Has(id):
		case s.Groups == nil:
			s.Groups = make(map[slot.ID]SlotStatus, len(k.status.Groups))
			fallthrough
		default:
			s.Groups[id] = g
		}
	}
}

// publish updates the status after a round.
func (k *Keeper) publish() {
	w := k.newestRequest()
	var errs []fault.Fault
	for code, err := range k.failures {
		if refused, ok := errors.AsType[changeErrors](err); ok {
			errs = append(errs, refused.faults(k.slotOf)...)
		} else {
			errs = append(errs, fault.Fault{Code: code, Object: objects[code], Message: err.Error()})
		}
	}
	if _, failure := k.recorder.current(); failure != "" {
		errs = append(errs, fault.Fault{Code: fault.VIPRecord, Object: "record", Message: failure})
	}
	slices.SortFunc(errs, fault.Fault.Compare)
	// The faults of the host come first: they explain those of single VIPs, which could push them off the list.
	errs = append(errs, slices.SortedFunc(slices.Values(k.plan.problems), fault.Fault.Compare)...)
	listed := errs[:min(len(errs), MaxListed)]
	if k.heldList == nil {
		k.heldList, k.heldCounts = slices.SortedFunc(maps.Keys(k.held), netip.Addr.Compare), [slot.Count]int{}
		for a := range k.held {
			if id := k.heldFor[a]; id < slot.Count {
				k.heldCounts[id]++
			}
		}
	}
	held := k.heldList

	before := k.status // only Run writes it
	now := time.Now()
	fault.Date(listed, before.Errors, now)
	k.logFaults(listed, len(errs), now)
	s := Status{
		Held: held[:min(len(held), MaxListed)], HeldCount: len(held), Down: k.plan.down, Missing: k.plan.missing, Served: k.guard.admitted.VIPs, Addresses: k.plan.own, MACs: k.plan.macs,
		FenceRebuilt: k.guard.rebuilt, AddressesRepaired: k.repaired, Repaired: k.lastRepaired,
		ForeignAnnouncements: k.foreignCount, Foreign: k.lastForeign, FenceLapses: k.guard.lapses,
		FenceLapseSlots: k.guard.lapsed, SlotLapses: k.guard.slotLapses, Unannounced: k.unannounced(),
		Errors: listed, ErrorCount: len(errs), Warnings: k.warnings, Mark: k.newestMark(),
	}
	s.FenceLapse, s.FenceLapseEnd = k.guard.lastLapse()
	k.describeSlots(&s, &w)
	if k.choice != nil {
		s.FenceKind, s.FenceReason = k.choice.inUse()
	}
	if err := k.failures[fault.VIPFence]; err != nil && !k.guard.built {
		s.FenceReason = "not in place: " + err.Error()
	}
	if len(w.all) > 0 && len(k.relay.refused) > 0 {
		s.Warnings = slices.Concat(k.warnings, k.relay.refused)
	}
	opened := k.openedFor(&w)
	same := s.equal(before) && opened == k.opened
	resigned := !same && before.serving()&^s.serving() != 0
	var quiet [slot.Count]quietSpell
	for id := range (k.owned &^ k.relay.running).All() {
		quiet[id] = quietSpell{k.guard.permits[id].renewAt, min(k.guard.permits[id].renewFor, k.expires-lifetimeMargin)}
	}

	k.mu.Lock() // Hold needs it, so nothing slow follows
	defer k.mu.Unlock()
	k.quiet = quiet
	if same {
		return
	}
	k.status, k.opened = s, opened
	k.changed.Tell()
	if resigned {
		k.resigned.Tell()
	}
}

// logFaults logs each fault once, after it has lasted for logAfter, and logs when all faults
// have cleared. The total number of faults is count, which may exceed the length of list.
func (k *Keeper) logFaults(list []fault.Fault, count int, now time.Time) {
	lasting := slices.DeleteFunc(slices.Clone(list), func(f fault.Fault) bool { return now.Sub(f.Since) < logAfter })
	fresh := fault.Date(lasting, k.logged, now)
	switch {
	case len(fresh) > 0:
		k.log.Warn("faults of VIPs or their fence", "faults", count, "new", len(fresh), "error", fault.Join(fresh, loggedObjects, len(fresh)))
	case count == 0 && len(k.logged) > 0:
		k.log.Info("the faults of VIPs and their fence have ended")
	}
	if count == 0 || len(lasting) > 0 { // a brief fault must not hide the end of the faults before it
		k.logged = lasting
	}
}

func (s Status) equal(o Status) bool {
	return s.Owner == o.Owner && s.Opening == o.Opening && s.Prepared == o.Prepared && slices.Equal(s.Held, o.Held) && s.HeldCount == o.HeldCount && slices.Equal(s.Down, o.Down) && slices.Equal(s.Missing, o.Missing) && s.Fence == o.Fence &&
		slices.Equal(s.Served, o.Served) && slices.Equal(s.Addresses, o.Addresses) && slices.Equal(s.MACs, o.MACs) &&
		s.FenceKind == o.FenceKind && s.FenceReason == o.FenceReason && slices.Equal(s.Warnings, o.Warnings) &&
		s.FenceLapses == o.FenceLapses && s.FenceRebuilt == o.FenceRebuilt && s.AddressesRepaired == o.AddressesRepaired &&
		s.ForeignAnnouncements == o.ForeignAnnouncements && slices.Equal(s.Errors, o.Errors) && s.ErrorCount == o.ErrorCount &&
		s.Mark == o.Mark && s.SlotLapses == o.SlotLapses && s.Unannounced == o.Unannounced && maps.Equal(s.Groups, o.Groups)
}

// isGone reports whether err means that a part of the fence, an address or its interface
// does not exist.
func isGone(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV)
}
