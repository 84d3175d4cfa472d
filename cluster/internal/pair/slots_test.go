package pair

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/twin"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

const slotsLease = 300 * time.Millisecond

// A slotted is a director with a class for each slot in which it is ready.
type slotted struct {
	*Slots
	self    Self
	classes map[slot.ID]uint8
	rank    uint8 // in all slots
}

func newSlotted(id, cluster, peer, partner string, classes map[slot.ID]uint8) *slotted {
	details := Details{Run: twin.Run{ID: uint64(id[0])}, Peer: peer, Partner: partner, VIPs: NewVIPs([]string{"192.0.2.1"})}
	return &slotted{NewSlots(New(slotsLease, id < peer, time.Hour, 0)), Self{Sender: Sender{ID: id, Cluster: cluster, Details: details}}, classes, 0}
}

func (d *slotted) serves(now time.Duration) (ids slot.Set) {
	for id := range d.Used().All() {
		ids = ids.With(id, now < d.Of(id).Until())
	}
	return ids
}

// exchange lets the directors tick for 20 leases, and hear each other and the gateway. It calls check after each tick.
func exchange(now *time.Duration, check func(), all ...*slotted) {
	for range 120 {
		*now += slotsLease / 6
		for _, d := range all {
			d.Introduce(d.self)
		}
		for _, d := range all {
			for id := range d.classes {
				d.Of(id)
			}
			b, shares := d.Tick(*now, func(id slot.ID) (uint8, uint8, bool) {
				if class, ok := d.classes[id]; ok {
					return class, d.rank, false
				}
				return NotReady, d.rank, false
			})
			d.each(func(m *Machine) { m.Sent(*now) })
			if d.Ask(*now) {
				d.Gateway(*now)
			}
			for _, o := range all {
				if o != d {
					o.Meet(*now, d.Of(slot.Default).Sender(), b, &shares)
				}
			}
			check()
		}
	}
}

func TestEachSlotHasItsOwnOwner(t *testing.T) {
	a, b := newSlotted("a", "c", "b", "b", map[slot.ID]uint8{0: 0, 1: 1}), newSlotted("b", "c", "a", "a", map[slot.ID]uint8{0: 1, 1: 0})
	now := time.Hour
	expect := func(what string, wantA, wantB slot.Set) {
		t.Helper()
		exchange(&now, func() {
			if both := a.serves(now) & b.serves(now); both != 0 {
				t.Fatalf("%s: both serve %b", what, both)
			}
		}, a, b)
		if a.serves(now) != wantA || b.serves(now) != wantB {
			t.Fatalf("%s: they serve %b and %b, want %b and %b", what, a.serves(now), b.serves(now), wantA, wantB)
		}
	}
	expect("at first", slot.Of(0), slot.Of(1))
	b.classes[32] = 0
	expect("a group that only one knows", slot.Of(0), slot.Of(1, 32))
	a.classes[32] = 0
	expect("the other learns of it", slot.Of(0), slot.Of(1, 32))
	a.classes[2], b.classes[2], b.rank = 0, 0, 1
	expect("a new group prefers the higher id", slot.Of(0), slot.Of(1, 2, 32))
	delete(a.classes, 2)
	delete(b.classes, 2)
	delete(b.classes, 1)
	expect("one is no longer ready", slot.Of(0, 1), slot.Of(32))
	if exchange(&now, func() {}, b); b.serves(now) != slot.Of(0, 32) {
		t.Errorf("alone, it serves %b", b.serves(now))
	}
}

// The same VIPs may be in different slots of two clusters.
func TestRivalsYieldInAllSlots(t *testing.T) {
	for name, c := range map[string]struct{ a, b *slotted }{
		"unrelated":      {newSlotted("a", "c1", "x", "x", map[slot.ID]uint8{1: 0}), newSlotted("b", "c2", "y", "y", map[slot.ID]uint8{2: 0})},
		"both recovered": {newSlotted("a", "c1", "b", "", map[slot.ID]uint8{0: 0, 1: 0}), newSlotted("b", "c2", "a", "", map[slot.ID]uint8{0: 0, 2: 0})},
	} {
		now := time.Hour
		exchange(&now, func() {}, c.a, c.b)
		if a, b := c.a.serves(now), c.b.serves(now); (a == 0) == (b == 0) {
			t.Errorf("%s: they serve %b and %b", name, a, b)
		}
	}
}

func TestAllSlotsLearnOfAnotherPeerOrPartner(t *testing.T) {
	a, b, now := newSlotted("a", "c", "b", "b", nil), newSlotted("b", "c", "a", "a", map[slot.ID]uint8{1: 0}), time.Hour
	if exchange(&now, func() {}, a, b); !a.Of(1).sideServes(now) {
		t.Fatal("the partner does not serve")
	}
	a.self.Partner = ""
	if a.Introduce(a.self); a.Of(1).sideServes(now) {
		t.Error("the former partner still counts for this side")
	}
	a.self.Peer = "x"
	if a.Introduce(a.self); a.Of(1).PeerServes(now) {
		t.Error("the former peer is still heard")
	}
}

// Both return at once and serve only a group. Their first beacons cross.
func TestOneOfTwoReturningDirectorsKeepsAGroup(t *testing.T) {
	both := [...]*slotted{newSlotted("a", "c", "b", "b", map[slot.ID]uint8{1: 0}), newSlotted("b", "c", "a", "a", map[slot.ID]uint8{1: 0})}
	var (
		now     time.Duration
		beacons [2]Beacon
		shares  [2]Shares
	)
	tick := func(i int) {
		beacons[i], shares[i] = both[i].Tick(now, func(id slot.ID) (uint8, uint8, bool) {
			if id == slot.Default {
				return NotReady, 0, false
			}
			return 0, 0, false
		})
		both[i].each(func(m *Machine) { m.Sent(now) })
	}
	for i, d := range both {
		d.Introduce(d.self)
		d.Of(1)
		d.SetLink(Link{NoGateway: true})
		for now = time.Hour; now < time.Hour+10*slotsLease; now += slotsLease / 6 {
			tick(i)
		}
		if d.serves(now) != slot.Of(1) {
			t.Fatalf("alone, it serves %b", d.serves(now))
		}
	}
	for i, d := range both {
		d.Meet(now, both[1-i].Of(slot.Default).Sender(), beacons[1-i], &shares[1-i])
	}
	tick(0)
	tick(1)
	if a, b := both[0].serves(now), both[1].serves(now); a != slot.Of(1) || b != 0 {
		t.Errorf("they serve %b and %b", a, b)
	}
}
