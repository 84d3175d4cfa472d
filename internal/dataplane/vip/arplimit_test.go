package vip

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// limited runs test with a Keeper that has that limit, and that many IPv4 VIPs.
func limited(t *testing.T, limit, count int, test func(h *fakeHost, k *Keeper, all []Address)) {
	var all []Address
	for i := range count {
		all = append(all, address(fmt.Sprintf("10.9.0.%d/32@eth0", 100+i)))
	}
	prepare := func(h *fakeHost, _ string) { h.arp = arplimit.New(func() int { return limit }) }
	bubble(t, prepare, func(h *fakeHost, k *Keeper) { test(h, k, all) })
}

// takeFrames returns the address and the time of each announcement frame since the last call.
func takeFrames(t *testing.T, h *fakeHost) (vips []string, times []time.Duration) {
	for _, op := range h.take() {
		if word := strings.Fields(op); word[0] == "announce" {
			at, err := time.ParseDuration(word[3])
			if err != nil {
				t.Fatal(err)
			}
			vips, times = append(vips, word[1]), append(times, at)
		}
	}
	return vips, times
}

func distinct(vips []string) int { return len(slices.Compact(slices.Sorted(slices.Values(vips)))) }

func mostInASecond(times []time.Duration) (most int) {
	for i, at := range times {
		end, _ := slices.BinarySearch(times, at+time.Second)
		most = max(most, end-i)
	}
	return most
}

func TestFewVIPsLeaveRoomForQuestions(t *testing.T) {
	for count := 1; count <= arplimit.FewVIPs; count++ {
		limited(t, 0, count, func(h *fakeHost, k *Keeper, all []Address) {
			own(h, k, time.Hour, all...)
			time.Sleep(burstPause)
			vips, times := takeFrames(t, h)
			if len(vips) != 2*count || distinct(vips[:count]) != count {
				t.Errorf("%d VIPs: the takeover announces %v", count, vips)
			}

			time.Sleep(30 * time.Second)
			for range 50 { // another owner
				k.prompter.AnswerAll(true)
				for _, a := range all {
					h.heard(2, a.Addr(), net.HardwareAddr{2, 0, 0, 0, 0, 99})
				}
				time.Sleep(70 * time.Millisecond)
			}
			_, later := takeFrames(t, h)
			if most := mostInASecond(append(times, later...)); most > arplimit.Default-arplimit.Questions {
				t.Errorf("%d VIPs: %d frames in a second", count, most)
			}
		})
	}
}

// The VIPs leave and return at each phase of their announcements, and another host announces them.
func TestFirstFramesDoNotWait(t *testing.T) {
	for after := 50 * time.Millisecond; after < 20*time.Second; after += 450 * time.Millisecond {
		limited(t, 0, arplimit.FewVIPs, func(h *fakeHost, k *Keeper, all []Address) {
			own(h, k, time.Hour, all...)
			time.Sleep(after)
			k.Set(all, 0)
			time.Sleep(20 * time.Millisecond)
			h.take()

			own(h, k, time.Hour, all...)
			time.Sleep(burstPause)
			if vips, _ := takeFrames(t, h); distinct(vips) != len(all) {
				t.Errorf("a return after %v announces only %v", after, vips)
			}
		})
	}
}

func TestAnOwnerHasRoomToWinItsClientsBack(t *testing.T) {
	for after := 50 * time.Millisecond; after < 20*time.Second; after += 450 * time.Millisecond {
		limited(t, 0, arplimit.FewVIPs, func(h *fakeHost, k *Keeper, all []Address) {
			own(h, k, time.Hour, all...)
			time.Sleep(after)
			h.take()

			k.prompter.Announce()
			time.Sleep(burstPause)
			if vips, _ := takeFrames(t, h); distinct(vips) != len(all) {
				t.Errorf("after %v, it announces only %v", after, vips)
			}
		})
	}
}

// The owner meets a rival, answers its announcements, and hears that it has stopped.
func TestTheLastWordDoesNotWait(t *testing.T) {
	for after := 1100 * time.Millisecond; after < 20*time.Second; after += 250 * time.Millisecond {
		limited(t, 0, arplimit.FewVIPs, func(h *fakeHost, k *Keeper, all []Address) {
			own(h, k, time.Hour, all...)
			time.Sleep(after)
			k.prompter.AnswerAll(true)
			k.prompter.Announce()
			for range 2 {
				time.Sleep(20 * time.Millisecond)
				for _, a := range all {
					h.heard(2, a.Addr(), net.HardwareAddr{2, 0, 0, 0, 0, 99})
				}
			}
			time.Sleep(20 * time.Millisecond)
			_, earlier := takeFrames(t, h)

			k.prompter.Announce()
			time.Sleep(burstPause)
			vips, times := takeFrames(t, h)
			if distinct(vips) != len(all) {
				t.Errorf("after %v, it announces only %v", after, vips)
			}
			if most := mostInASecond(append(earlier, times...)); most > arplimit.Default-2 {
				t.Errorf("after %v, %d frames leave no room for questions", after, most)
			}
		})
	}
}

func TestHeldAddressesLeaveRoomForANewVIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pace := neighbor.Pace{Budget: arplimit.New(func() int { return arplimit.Default })}
		c := census{answered: map[netip.Addr]bool{}}
		var targets []netip.Addr
		for i := range byte(12) {
			targets = append(targets, netip.AddrFrom4([4]byte{10, 9, 0, i}))
			c.answered[targets[i]] = i >= arplimit.FewVIPs
		}
		free, held := targets[:arplimit.FewVIPs], targets[arplimit.FewVIPs:]
		expect := func(what string, targets []netip.Addr, want int) {
			if n := c.reserve(pace, targets); n != want {
				t.Errorf("%s: room for %d, want %d", what, n, want)
			}
		}

		expect("held addresses", held, 2)
		expect("free ones after them", free, 2)
		expect("a full second", free, 0)
		expect("IPv6", []netip.Addr{address(vip6).Addr()}, 1)

		time.Sleep(2 * time.Second)
		expect("free ones alone", free, len(free))
		for range free {
			if pace.Budget.Take(pace.Port, arplimit.First) > 0 {
				t.Error("their first announcements must wait")
			}
		}

		time.Sleep(2 * time.Second)
		for pace.Budget.HasRoom(pace.Port, arplimit.Repeat) {
			pace.Budget.Count(pace.Port, arplimit.Repeat)
		}
		expect("held ones amid repeats", held, 1)
	})
}

func TestManyVIPs(t *testing.T) {
	const count = 50
	limited(t, 0, count, func(h *fakeHost, k *Keeper, all []Address) {
		own(h, k, time.Hour, all...)
		time.Sleep(time.Second)
		if vips, _ := takeFrames(t, h); len(vips) != 10*count {
			t.Errorf("without a limit, the first series has %d frames", len(vips))
		}
	})

	const limit = 20
	limited(t, limit, count, func(h *fakeHost, k *Keeper, all []Address) {
		own(h, k, time.Hour, append(all, address(vip6))...)
		time.Sleep(time.Minute)
		synctest.Wait()

		var ipv4 []string
		var times4, times6 []time.Duration
		vips, times := takeFrames(t, h)
		for i, a := range vips {
			if strings.Contains(a, ":") {
				times6 = append(times6, times[i])
			} else {
				ipv4, times4 = append(ipv4, a), append(times4, times[i])
			}
		}
		if distinct(ipv4[:count]) != count || times4[count-1]-times[0] > 3*time.Second {
			t.Errorf("the first frames are for %v, at %v", ipv4[:count], times4[:count])
		}
		if most := mostInASecond(times4); most > limit || len(ipv4) < 4*count {
			t.Errorf("%d frames, and %d in a second", len(ipv4), most)
		}
		if times6[4]-times[0] > time.Second {
			t.Errorf("IPv6 waits too: %v", times6)
		}
	})
}

func TestStatusShowsALateFirstAnnouncement(t *testing.T) {
	limited(t, 0, arplimit.FewVIPs, func(h *fakeHost, k *Keeper, all []Address) {
		for takeover := range 4 {
			k.Set(all, 0)
			synctest.Wait()
			h.take()
			k.Set(all, h.now()+time.Hour)
			time.Sleep(burstPause)
			synctest.Wait()

			vips, _ := takeFrames(t, h)
			late := distinct(vips) < len(all)
			if k.Status().Unannounced.Has(slot.Default) != late || takeover == 3 && !late {
				t.Errorf("takeover %d has announced %v, and the status has %v", takeover, vips, k.Status().Unannounced)
			}
		}

		time.Sleep(2 * time.Second)
		if late := k.Status().Unannounced; late != 0 {
			t.Errorf("the slots %v are still late", late)
		}
	})
}
