package vip

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// inSlots returns an address for each slot, from 10.9.0.100 on.
func inSlots(ids ...slot.ID) (all []Address) {
	for i, id := range ids {
		all = append(all, address(fmt.Sprintf("10.9.0.%d/32@eth0", 100+i)))
		all[i].Slot = id
	}
	return all
}

// ownSlots makes the keeper the owner of some slots for an hour, and clears the log.
func ownSlots(h *fakeHost, k *Keeper, all []Address, ids ...slot.ID) {
	k.Place(all, 1)
	synctest.Wait()
	for _, id := range ids {
		k.Hold(id, h.now()+time.Hour)
	}
	time.Sleep(2 * minScanInterval)
	h.take()
}

// serves reports whether the host would take a packet to a.
func (h *fakeHost) serves(a Address) bool {
	return h.has(a.withoutSubnet().String()) && (h.fenceless || h.open(a.Addr().String()))
}

// A slotWorld plays the agent of one host, at random.
type slotWorld struct {
	*fakeHost
	k    *Keeper
	dice *rand.Rand

	all     []Address
	listed  []bool
	mark    uint64
	former  []slot.ID // of the addresses, until Status.Mark is mark
	renewed slot.Set
	ends    [slot.Waiting + 1]time.Duration // of the leases; a withdrawn one ends when the status says so
	left    slot.Set                        // those that were withdrawn
}

var playedSlots = []slot.ID{0, 1, 2, 32}

func (w *slotWorld) place() {
	var list []Address
	for i, a := range w.all {
		if w.listed[i] {
			list = append(list, a)
		}
	}
	w.mark++
	w.k.Place(list, w.mark)
}

// act changes anything but the first address and its slot, which are steady.
func (w *slotWorld) act() {
	id, i := playedSlots[1+w.dice.IntN(3)], 1+w.dice.IntN(len(w.all)-1)
	if id == w.all[0].Slot {
		id = slot.Default
	}
	switch w.dice.IntN(9) {
	case 0, 1:
		w.renewed, w.left = w.renewed.With(id, true), w.left.With(id, false)
	case 2:
		w.renewed = w.renewed.With(id, false)
	case 3:
		w.renewed, w.left = w.renewed.With(id, false), w.left.With(id, true)
		w.k.Hold(id, 0)
	case 4:
		w.k.PrepareSlot(id, w.now()+calmLease)
	case 5, 6:
		if w.all[i].Slot != slot.Waiting {
			w.all[i].Slot, w.listed[i] = slot.Waiting, w.dice.IntN(3) > 0
		} else if w.k.Status().Mark == w.mark {
			w.all[i].Slot, w.listed[i] = playedSlots[w.dice.IntN(4)], true
			w.former[i] = w.all[i].Slot
		}
		w.place()
	case 7:
		w.slow([]string{"scan", "add", "remove", "renew"}[w.dice.IntN(4)], time.Duration(w.dice.IntN(3)*w.dice.IntN(100))*time.Millisecond)
	case 8:
		w.changed()
	}
}

// pass renews the leases for a while, and checks that the host serves nothing that another one may serve.
func (w *slotWorld) pass(t *testing.T, d time.Duration) {
	for end := w.now() + d; w.now() < end; time.Sleep(10 * time.Millisecond) {
		for id := range w.renewed.All() {
			if w.ends[id] < w.now()+calmLease*2/3 {
				w.ends[id] = w.now() + calmLease
				w.k.Hold(id, w.ends[id])
			}
		}
		synctest.Wait()
		s := w.k.Status()
		for id := range w.left.All() {
			if g := s.Slot(id); !g.MayServe() && (g.Shut || g.HeldCount == 0) {
				w.ends[id] = 0
			}
		}
		for i, a := range w.all {
			if s.Mark == w.mark {
				w.former[i] = a.Slot
			}
			// Without a fence, nothing ends a lease on time while the kernel is slow.
			if end := w.ends[w.former[i]]; w.serves(a) && w.now() >= end && (end == 0 || !w.fenceless) {
				t.Fatalf("the host serves %s of slot %d without a lease: %+v", a, w.former[i], s)
			}
		}
		if !w.serves(w.all[0]) || s.FenceLapses != 0 {
			t.Fatalf("the steady slot is interrupted: %+v", s)
		}
	}
}

// TestSlotsAtRandom gives and takes leases, moves addresses and slows the kernel down.
func TestSlotsAtRandom(t *testing.T) {
	for seed := range uint64(18) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			kind := func(h *fakeHost, _ string) { h.stores, h.fenceless = seed%3 == 1, seed%3 == 2 }
			bubble(t, kind, func(h *fakeHost, k *Keeper) {
				steady := playedSlots[seed%2]
				all := append(inSlots(steady, 0, 1, 2, 32), address(vip6))
				w := &slotWorld{fakeHost: h, k: k, dice: rand.New(rand.NewPCG(seed, 0)), all: all, renewed: slot.Of(steady)}
				for _, a := range all {
					w.listed, w.former = append(w.listed, true), append(w.former, a.Slot)
				}
				w.place()
				time.Sleep(2 * minScanInterval)
				w.ends[steady] = h.now() + calmLease
				k.Hold(steady, w.ends[steady])
				synctest.Wait()
				for range 60 {
					w.pass(t, time.Duration(w.dice.IntN(2)*w.dice.IntN(300))*time.Millisecond)
					w.act()
				}
				for _, op := range []string{"scan", "add", "remove", "renew"} {
					h.slow(op, 0)
				}
				w.pass(t, 2*time.Second)
				s := k.Status()
				for _, a := range all {
					want := w.renewed.Has(a.Slot)
					if h.serves(a) != want || slices.Contains(s.Held, a.Addr()) != want || s.Slot(a.Slot).Owner != want || s.Mark != w.mark || s.ErrorCount != 0 {
						t.Errorf("at the end, %s of slot %d is served: %t, want %t; %+v", a, a.Slot, h.serves(a), want, s)
					}
				}
			})
		})
	}
}

// TestMarkWaitsForARefusedMove: the kernel keeps an address in its former slot, whose permit still runs.
func TestMarkWaitsForARefusedMove(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		all := inSlots(1, 1)
		ownSlots(h, k, all, 1)
		k.Hold(1, h.now()+stretchedLease)
		h.mu.Lock()
		h.refuse["move"], h.refuse["build"], h.refuse["remove"] = errRefused, errRefused, errRefused
		h.mu.Unlock()
		k.Place(inSlots(1, slot.Waiting), 2)
		if time.Sleep(time.Second); !h.serves(all[1]) || k.Status().Mark != 1 {
			t.Errorf("served: %t; %+v", h.serves(all[1]), k.Status())
		}
		h.mu.Lock()
		clear(h.refuse)
		h.mu.Unlock()
		k.Hold(1, h.now()+stretchedLease)
		if time.Sleep(time.Second); h.serves(all[1]) || k.Status().Mark != 2 {
			t.Errorf("served: %t; %+v", h.serves(all[1]), k.Status())
		}
	})
}

// TestFirstLeaseOpensNoLeftoverOfAGroup: a new process covers what it finds under the default slot, until it knows better.
func TestFirstLeaseOpensNoLeftoverOfAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, dir, all := newHost(), t.TempDir(), inSlots(1, 0)
		k, stop := h.keeper(t, dir)
		ownSlots(h, k, all, 1)
		h.refuse["remove"] = errRefused
		stop()
		k, stop = h.keeper(t, dir)
		defer stop()
		h.slow("remove", 10*time.Millisecond)
		k.Prepare(h.now() + calmLease)
		synctest.Wait()
		h.permitted = func(slot.ID) {
			if h.covered[all[0].Addr()] != 1 {
				t.Error("the default slot is opened with the address of a group")
			}
		}
		k.Place(all, 1)
		k.Hold(slot.Default, h.now()+calmLease)
		if time.Sleep(calmLease / 2); !h.serves(all[1]) || h.serves(all[0]) {
			t.Errorf("%+v", k.Status())
		}
	})
}

// TestHeirIsNoRival lets the next owner of a slot announce it at the first moment, while this host keeps another slot.
func TestHeirIsNoRival(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		all, heir := inSlots(1, 2), net.HardwareAddr{2, 0, 0, 0, 0, 99}
		ownSlots(h, k, all, 1, 2)
		h.slow("shut", time.Millisecond)
		k.Hold(2, 0)
		synctest.Wait()
		h.heard(2, all[1].Addr(), heir)
		time.Sleep(time.Second)
		if s := k.Status(); s.ForeignAnnouncements != 0 {
			t.Errorf("the heir counts: %+v", s)
		}
		h.heard(2, all[0].Addr(), heir)
		if synctest.Wait(); k.Status().ForeignAnnouncements != 1 || k.Status().Foreign.Address != all[0].Addr() {
			t.Errorf("a rival does not count: %+v", k.Status())
		}
	})
}

// TestRelaysOfTwoSlots moves one slot away and receives another, while the move of a third fails.
func TestRelaysOfTwoSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, all := newHost(), inSlots(1, 2, 3)
		k, stop := h.relaying(t, false)
		defer stop()
		ownSlots(h, k, all, 1, 2)
		peer := func(id slot.ID) []Uplink { return []Uplink{{all[id-1].Addr(), nextUplink[0].MAC}} }
		if k.RelaySlot(t.Context(), 1, peer(2)) == nil || k.RelaySlot(t.Context(), 3, peer(3)) == nil {
			t.Error("the host relays another slot's address, or a slot that it does not own")
		}
		k.PrepareSlot(3, h.now()+time.Second)
		_, err := k.ReceiveSlot(t.Context(), 3, peer(3))
		if err := errors.Join(err, k.RelaySlot(t.Context(), 1, peer(1)), k.RelaySlot(t.Context(), 2, peer(2))); err != nil {
			t.Fatal(err)
		}
		expect := func(want ...string) {
			t.Helper()
			if got := h.take("announce", "permit", "renew"); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		expect("add "+all[2].String(), "receive from 99 for 1s for [3]", "relay-new [10.9.0.100] by eth0 to 99 for [1]", "relay-new [10.9.0.101] by eth0 to 99 for [2]")
		k.Hold(1, 0)
		expect("relay-all [10.9.0.100] for [1]", "shut for [1]", "remove "+all[0].String())
		k.Hold(2, h.now()+time.Hour)
		expect("relay-end for [2]")
		time.Sleep(relayTime)
		expect("relay-end for [1]")
		time.Sleep(time.Second)
		expect("shut for [3]", "remove "+all[2].String())
	})
}

// TestLostFenceSparesOtherSlots lets a lease run out after another program has removed the fence.
func TestLostFenceSparesOtherSlots(t *testing.T) {
	eachFake(t, func(t *testing.T, h *fakeHost, k *Keeper) {
		all := inSlots(1, 2)
		ownSlots(h, k, all, 1, 2)
		k.Hold(2, h.now()+calmLease)
		synctest.Wait()
		h.flush()
		time.Sleep(calmLease - earlyRelease/2)
		if h.has(all[1].String()) || !h.serves(all[0]) || k.Status().FenceRebuilt != 1 {
			t.Errorf("%+v", k.Status())
		}
	})
}
