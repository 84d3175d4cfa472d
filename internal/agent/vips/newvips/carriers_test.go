package newvips

import (
	"context"
	"io"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// Destinations implements Kernel.
func (s *site) Destinations(context.Context, ipvs.ServiceKey) ([]ipvs.DestinationEntry, error) {
	if stalls := s.world().stalls; stalls != nil {
		<-stalls
	}
	return s.world().kernel, nil
}

// balance replaces the table by one with a service and these VIPs.
func (s *site) balance(key ipvs.ServiceKey, vips ...netip.Addr) {
	list := &ipvs.VIPs{Listed: true}
	for _, a := range vips {
		list.List = append(list.List, ipvs.VIP{Prefix: netip.PrefixFrom(a, a.BitLen())})
	}
	s.write(ipvs.Document{VIPs: list, Services: []ipvs.Service{{Key: key, Scheduler: "rr"}}})
}

func copies(entries uint64) Answer  { return Answer{Steers: true, Loads: []Load{{Entries: entries}}} }
func carries(entries uint64) Answer { return Answer{Steers: true, Loads: []Load{{entries, true}}} }

var web = ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(fresh, 80))

const undecided = "1 undecided"

func TestWhichGroupGoesToItsCarrier(t *testing.T) {
	mark, one := ipvs.ServiceMarked(ipvs.IPv6, 7), []netip.Addr{fresh}
	copied := []ipvs.DestinationEntry{{ActiveConnections: 4, InactiveConnections: 3}, {PersistentConnections: 3}}
	forwarded := []ipvs.DestinationEntry{{ActiveConnections: 10, Stats: ipvs.Stats{InPackets: 1}}}
	for name, tt := range map[string]struct {
		world
		key   ipvs.ServiceKey
		vips  []netip.Addr
		want  string
		moves bool
	}{
		"d2 has the connections":  {world{d2: carries(10)}, web, one, undecided, true},
		"its counters are zero":   {world{d2: copies(10)}, web, one, undecided, true},
		"they have a mark":        {world{d2: carries(10)}, mark, one, undecided, true},
		"the owner has copies":    {world{d2: carries(9), kernel: copied}, web, one, undecided, true},
		"both have copies":        {world{d2: copies(15), kernel: copied}, web, one, fresh.String(), false},
		"d2 has the copies":       {world{d2: copies(50), kernel: forwarded}, web, one, fresh.String(), false},
		"both have forwarded":     {world{d2: carries(12), kernel: forwarded}, web, one, fresh.String(), false},
		"the owner has leftovers": {world{d2: carries(50), kernel: forwarded}, web, one, undecided, true},
		"nobody has any":          {world{d2: copies(0)}, web, one, fresh.String(), false},
		"d2 does not count":       {world{d2: Answer{Steers: true}}, web, one, fresh.String(), false},
		"the group is in service": {world{d2: carries(10)}, web, []netip.Addr{old, fresh}, both, false},
		"d2 has started the VIP":  {world{d2: Answer{Started: one, Revision: 2, Loads: carries(10).Loads}}, web, one, fresh.String(), false},
		"d2 has another address": {
			world{d2: Answer{Occupied: one, Loads: carries(10).Loads}},
			web,
			[]netip.Addr{fresh, old.Next()},
			"waits for d2, " + undecided, true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.set(tt.world)
				s.balance(tt.key, tt.vips...)
				s.after(lastPause, tt.want)
				if tt.moves {
					s.moved(toD2)
				} else {
					s.moved()
				}
			})
		})
	}
}

func TestMarkOfAGroupInServiceHoldsUpNoOther(t *testing.T) {
	inSite(t, func(s *site) {
		s.set(world{d2: carries(10)})
		s.write(ipvs.Document{
			VIPs:     &ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: netip.PrefixFrom(old, 32)}}},
			Groups:   ipvs.Groups{{Name: "web", VIPs: []netip.Addr{fresh}}},
			Services: []ipvs.Service{{Key: ipvs.ServiceMarked(ipvs.IPv4, 7), Scheduler: "rr"}},
		})
		s.after(0, both)
	})
}

func TestBusyKernelMayHaveTheConnections(t *testing.T) {
	inSite(t, func(s *site) {
		stalls := make(chan struct{})
		s.set(world{d2: copies(0), stalls: stalls})
		s.balance(web, fresh)
		s.after(2*time.Second, undecided)
		s.set(world{d2: Answer{Steers: true, Busy: true}})
		s.after(2*lastPause, undecided) // the round with the former answer ends
		close(stalls)
		s.after(2*time.Second, undecided)
		s.moved()
		s.set(world{d2: carries(10)})
		s.after(lastPause, undecided)
		s.moved(toD2)
	})
}

func TestWaitForACarrier(t *testing.T) {
	for name, then := range map[string]func(*site){
		"ends when it owns the group": func(s *site) {
			s.standBy()
			s.after(lastPause, fresh.String())
			if s.gate.TookOver() == 0 || s.gate.TookOver() > boottime.Now() || len(s.gate.Pending()) > 0 {
				s.t.Errorf("took over at %v, and %v are pending", s.gate.TookOver(), s.gate.Pending())
			}
		},
		"has a limit": func(s *site) {
			s.after(carrierTimeout/2, undecided)
			s.after(carrierTimeout/2, fresh.String())
		},
		"outlasts its silence": func(s *site) {
			s.set(world{d2: io.EOF})
			s.after(carrierTimeout/2, undecided)
			s.after(carrierTimeout/2, fresh.String())
		},
		"outlasts a busy kernel that then falls silent": func(s *site) {
			s.set(world{d2: Answer{Steers: true, Busy: true}, unfit: true})
			s.after(time.Second, undecided)
			s.set(world{d2: io.EOF})
			s.after(time.Second, undecided)
		},
		"ends with a move if another director starts the VIP": func(s *site) {
			s.set(world{d2: Answer{Started: []netip.Addr{fresh}, Revision: 2}})
			s.after(lastPause, fresh.String())
			s.moved(toD2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.set(world{d2: carries(10), unfit: true})
				s.balance(web, fresh)
				s.after(time.Second, undecided)
				if s.gate.TookOver() != 0 || !s.gate.Pending()[fresh] {
					s.t.Errorf("took over at %v, and %v are pending", s.gate.TookOver(), s.gate.Pending())
				}
				then(s)
			})
		})
	}
}

// TestStandbyWaitsForTheCarrier matters because the owner starts a VIP that any director has started.
func TestStandbyWaitsForTheCarrier(t *testing.T) {
	inSite(t, func(s *site) {
		s.standBy()
		s.set(world{d2: copies(0), kernel: []ipvs.DestinationEntry{{ActiveConnections: 1}}})
		s.balance(web, fresh)
		s.after(time.Second, undecided)
		s.Elect("d1", "d1")
		s.after(lastPause, fresh.String())
	})
}

// TestOwnerThatHadTheAddressWaitsForNobody is the moment when keepalived stops on the owner, and with it a sync daemon.
func TestOwnerThatHadTheAddressWaitsForNobody(t *testing.T) {
	for name, d2 := range map[string]Answer{"stale copies": carries(10), "a busy kernel": {Steers: true, Busy: true}} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.set(world{d2: d2, here: true})
				s.balance(web, fresh)
				s.after(time.Second, "waits for d1")
				s.set(world{d2: d2})
				s.after(lastPause, fresh.String())
				s.moved()
			})
		})
	}
}

func TestMarkOfAnAnycastGroupHoldsUpNoOther(t *testing.T) {
	inSite(t, func(s *site) {
		s.set(world{d2: carries(10)})
		s.write(ipvs.Document{
			VIPs:     &ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: netip.PrefixFrom(fresh, 128)}}},
			Groups:   ipvs.Groups{{Name: "edge", Everywhere: true, VIPs: []netip.Addr{old.Next()}}},
			Services: []ipvs.Service{{Key: ipvs.ServiceMarked(ipvs.IPv4, 7), Scheduler: "mh"}},
		})
		s.after(0, fresh.String())
		s.moved()
	})
}

// noModule is a kernel without ip_vs, which runs modprobe for each request.
type noModule struct{}

func (noModule) Destinations(context.Context, ipvs.ServiceKey) ([]ipvs.DestinationEntry, error) {
	time.Sleep(10 * time.Millisecond)
	return nil, kernel.ErrNoModule
}

func TestKernelWithoutIPVSIsNotBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(Config{Host: &site{}, Kernel: noModule{}, DataDir: t.TempDir()})
		a, err := g.Answer(t.Context(), Question{Services: make([]ipvs.ServiceKey, maxCounted)})
		if a.Busy || len(a.Loads) > 0 || err != nil {
			t.Errorf("answer %+v, error %v", a, err)
		}
		time.Sleep(time.Minute) // a count that is still running ends
	})
}

func TestLateDirectorMayHaveTheConnections(t *testing.T) {
	for name, then := range map[string]func(*site){
		"it answers again": func(s *site) {
			s.set(world{d2: carries(10)})
			s.after(askTimeout+lastPause, undecided)
			s.moved(toD2)
		},
		"it is dead": func(s *site) {
			s.set(world{d2: io.EOF})
			s.after(askTimeout+lastPause, fresh.String())
		},
		"the probe has no room when the wait ends": func(s *site) {
			s.set(world{d2: context.DeadlineExceeded, noRoom: true})
			s.after(carrierTimeout+2*time.Second, undecided)
			s.set(world{d2: context.DeadlineExceeded})
			s.after(2*time.Second, fresh.String())
		},
		"it stays late": func(s *site) { s.after(carrierTimeout, fresh.String()) },
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.set(world{d2: context.DeadlineExceeded})
				s.balance(web, fresh)
				s.after(2*time.Second, undecided)
				then(s)
				time.Sleep(askTimeout) // the last question ends
			})
		})
	}
}

func TestLateDirectorHoldsUpNoVIPWithoutServices(t *testing.T) {
	inSite(t, func(s *site) {
		s.set(world{d2: context.DeadlineExceeded})
		s.list(fresh)
		s.after(askTimeout, fresh.String())
	})
}

func TestLateDirectorHidesNoCarrier(t *testing.T) {
	inSite(t, func(s *site) {
		s.set(world{d2: carries(10), d3Late: true})
		s.balance(web, fresh)
		s.after(2*askTimeout+lastPause, undecided)
		if s.logged("director=d2") != 1 {
			t.Error("the VIP does not wait for d2")
		}
		s.moved(toD2)
		time.Sleep(carrierTimeout + time.Second) // the questions end
	})
}

func TestLogNamesTheLateDirector(t *testing.T) {
	inSite(t, func(s *site) {
		s.set(world{d3Late: true})
		s.balance(web, fresh)
		s.after(carrierTimeout+2*time.Second, fresh.String())
		if n := s.logged("director=d3"); n != 2 {
			t.Errorf("%d lines name d3, want one for each end of the wait", n)
		}
	})
}

func TestBusyOwnerKeepsItsGroupBesideLeftovers(t *testing.T) {
	inSite(t, func(s *site) {
		forwarded := []ipvs.DestinationEntry{{ActiveConnections: 10, Stats: ipvs.Stats{InPackets: 1}}}
		stalls := make(chan struct{})
		s.set(world{d2: carries(1), kernel: forwarded, stalls: stalls})
		s.balance(web, fresh)
		s.after(time.Second, undecided)
		close(stalls)
		s.after(askTimeout+lastPause, fresh.String())
		s.moved()
	})
}
