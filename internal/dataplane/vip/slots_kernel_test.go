package vip

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// slotAddresses returns vipsOf for some slots.
func slotAddresses(ids ...slot.ID) (all []Address) {
	for _, id := range ids {
		for _, a := range vipsOf(id) {
			all = append(all, Address{Prefix: netip.PrefixFrom(a, a.BitLen()), Interface: "eth0", Slot: id})
		}
	}
	return all
}

// place gives the keeper the VIPs, and waits for the mark.
func (b *bench) place(all []Address) {
	b.t.Helper()
	mark := b.k.Status().Mark + 1
	b.k.Place(all, mark)
	b.status("the mark", func(s Status) bool { return s.Mark == mark })
}

// serveOnly gives the keeper a lease for the slot owned, prepares it for the others, and checks which VIPs it then takes.
func (b *bench) serveOnly(owned slot.ID, all []Address) {
	b.t.Helper()
	for _, a := range all {
		if a.Slot == owned {
			b.k.Hold(owned, boottime.Now()+time.Hour)
		} else {
			b.k.Hold(a.Slot, 0)
			b.k.PrepareSlot(a.Slot, boottime.Now()+time.Hour)
		}
	}
	b.status("an owner that is prepared for the rest", func(s Status) bool {
		return s.HeldCount == len(all) && !slices.ContainsFunc(all, func(a Address) bool { return s.Slot(a.Slot).Owner != (a.Slot == owned) })
	})
	for _, a := range all {
		if a.Addr().Is6() {
			b.awaitDelivered(a)
		}
		if a.Slot == owned {
			b.awaitAccepted(a.Addr())
		} else if b.acceptsWithin(a.Addr(), 20*time.Millisecond) {
			b.t.Errorf("the owner of slot %d takes %s", owned, a)
		}
	}
}

// TestKernelSlotsOfAKeeper begins with the open fence and the addresses of a killed agent, which may have used the other kind.
func TestKernelSlotsOfAKeeper(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	t.Parallel()
	eachFence(t, func(t *testing.T, fenced Config) {
		t.Parallel()
		for _, before := range []FenceKind{NFT, BPF} {
			b, all, record := newBench(t), slotAddresses(1, 2), map[Address]bool{}
			b.fenceSlots(before, 1, 2).permit(time.Hour, 1)
			var script string
			for _, a := range all {
				record[a.withoutSubnet()] = true
				script += fmt.Sprintf("ip addr change %s dev eth0 valid_lft 10 preferred_lft 0\n", a.Addr())
			}
			b.in(b.director, script)
			if err := writeRecord(b.dir, record); err != nil {
				t.Fatal(err)
			}
			b.keep(fenced)
			b.place(all)
			b.serveOnly(2, all)
			b.serveOnly(1, all)

			all[1].Slot = slot.Waiting
			if b.place(all); b.acceptsWithin(all[1].Addr(), 20*time.Millisecond) || !b.acceptsWithin(all[0].Addr(), patience) {
				t.Errorf("after %s: only the address that waits must be shut", before)
			}
			all[1].Slot = 2
			b.place(all)
			b.serveOnly(2, all)
			b.stop()
		}
	})
}

// TestKernelSlotsShareRoutes gives two slots the same subnet, route and rule. Those stay until the host has neither slot.
func TestKernelSlotsShareRoutes(t *testing.T) {
	t.Parallel()
	b, all := newBench(t), addresses("192.0.2.5/29@eth0", "192.0.2.6/29@eth0")
	for i := range all {
		all[i].Slot = slot.ID(i + 1)
		all[i].Routes = ipvs.ListOf(ipvs.Route{To: "198.51.100.0/24", Via: netip.MustParseAddr("192.0.2.1")})
		all[i].Rules = ipvs.ListOf(ipvs.Rule{From: "192.0.2.0/29", Table: 77})
	}
	b.keep(Config{Fence: true, Allow: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}})
	b.place(all)
	expect := func(source string) {
		t.Helper()
		b.await("routes from "+source, func() error {
			got := b.in(b.director, "ip route; ip rule")
			if want := source != ""; strings.Contains(got, "via 192.0.2.1 ") != want || strings.Contains(got, "static scope link src "+source) != want ||
				strings.Contains(got, "lookup 77") != want {
				return fmt.Errorf("%s%s", got, messages(b.k))
			}
			return nil
		})
	}
	for _, step := range [][2]slot.ID{{1, 2}, {2, 1}} {
		stays, leaves := step[0], step[1]
		b.k.Hold(stays, boottime.Now()+time.Hour)
		b.k.Hold(leaves, boottime.Now()+time.Hour)
		b.status("both slots", func(s Status) bool { return s.HeldCount == 2 })
		b.k.Hold(leaves, 0)
		b.status("one slot", func(s Status) bool { return s.HeldCount == 1 })
		expect(all[stays-1].Addr().String())
		b.k.PrepareSlot(leaves, boottime.Now()+time.Hour)
		b.status("prepared", func(s Status) bool { return s.Slot(leaves).Prepared })
		expect(all[stays-1].Addr().String()) // the fence would drop packets from the other address
		b.k.PrepareSlot(leaves, 0)
	}
	b.k.Hold(2, 0)
	expect("")
}
