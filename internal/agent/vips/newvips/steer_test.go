package newvips

import (
	"context"
	"io"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (s *site) Transfer(ctx context.Context, node string) error {
	return s.TransferGroup(ctx, "the active role", node)
}

// TransferGroup only records the move, as if the group came back at once.
func (s *site) TransferGroup(ctx context.Context, group, node string) error {
	if s.world().hangs {
		<-ctx.Done()
		return cluster.ErrUnknown
	}
	if s.world().unfit {
		return cluster.ErrRefused
	}
	if a, _ := s.gate.Answer(ctx, Question{VIPs: []netip.Addr{fresh}}); len(a.Started) > 0 {
		s.t.Errorf("%s moves after its VIP has started", group)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.moves = append(s.moves, group+" to "+node)
	return nil
}

func (s *site) moved(want ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.moves, want) {
		s.t.Fatalf("moves: %q, want %q", s.moves, want)
	}
}

func (s *site) pinned(id slot.ID) bool {
	return slices.ContainsFunc(s.gate.Handicaps(), func(h cluster.Handicap) bool { return h.Pins && h.Key == "" && !h.Spares.Has(id) })
}

func (s *site) standBy() {
	s.Elect("d1", "d2")
	s.role.SetLease(slot.Default, 0)
}

const toD2, onlyWaits = "the active role to d2", "waits for d2"

func TestWhichGroupGoesToItsHolder(t *testing.T) {
	second := netip.MustParseAddr("10.9.0.102")
	one, two := []netip.Addr{fresh}, []netip.Addr{fresh, second}
	for name, tt := range map[string]struct {
		world
		vips            []netip.Addr
		standby, pinned bool
		want            []string
	}{
		"d2 has all VIPs":     {world: world{d2: Answer{Occupied: two}}, vips: two, pinned: true, want: []string{toD2}},
		"the owner has them":  {world: world{here: true}, vips: one, pinned: true},
		"both have them":      {world: world{here: true, d2: holds}, vips: one},
		"each has one":        {world: world{here: true, d2: Answer{Occupied: two[1:]}}, vips: two},
		"one is free":         {world: world{d2: holds}, vips: two},
		"one is in service":   {world: world{d2: Answer{Occupied: []netip.Addr{old, fresh}}}, vips: []netip.Addr{old, fresh}},
		"d2 has no agent":     {world: world{d2: io.EOF, answers: macOfD2}, vips: one, pinned: true},
		"the owner will ask":  {world: world{here: true, d2: Answer{Steers: true}}, vips: one, standby: true, pinned: true},
		"the owner is silent": {world: world{here: true, d2: io.EOF}, vips: one, standby: true, pinned: true},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.set(tt.world)
				s.list(tt.vips...)
				if tt.standby {
					s.standBy()
				}
				s.filter()
				time.Sleep(movePause)
				s.moved(tt.want...)
				if got := s.pinned(slot.Default); got != tt.pinned {
					s.t.Errorf("the failback is held up: %v, want %v", got, tt.pinned)
				}
			})
		})
	}
}

func TestOnlyTheWaitingGroupMoves(t *testing.T) {
	inSite(t, func(s *site) {
		s.set(world{d2: holds})
		s.write(ipvs.Document{
			VIPs:   &ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: netip.PrefixFrom(old, 32)}}},
			Groups: ipvs.Groups{{Name: "web", VIPs: []netip.Addr{fresh}}},
		})
		web, r := s.Replica.State().Slots().Home(fresh), s.role.Get()
		r.Owns = r.Owns.With(web, true)
		s.role.Set(r)
		s.role.SetLease(web, boottime.Now()+time.Hour)
		s.filter() // one round
		s.moved()
		s.after(lastPause, waits)
		s.moved("web to d2")
		if !s.pinned(web) || s.pinned(slot.Default) {
			s.t.Errorf("handicaps: %+v, want one for web only", s.gate.Handicaps())
		}
	})
}

func TestHolderThatWasUnfit(t *testing.T) {
	for name, then := range map[string]func(*site){
		"recovers, and keeps handing back": func(s *site) {
			s.set(world{d2: holds})
			s.after(movePause+lastPause, onlyWaits)
			s.moved(toD2)
			s.after(10*time.Minute, onlyWaits)
			s.moved(slices.Repeat([]string{toD2}, 9)...)
		},
		"recovers as the VIP is freed": func(s *site) {
			s.set(world{d2: Answer{Started: []netip.Addr{fresh}, Revision: 2}})
			s.after(time.Minute, fresh.String())
			s.moved(toD2)
		},
		"recovers too late": func(s *site) {
			s.set(world{unfit: true})
			s.after(lastPause, fresh.String())
			s.set(world{d2: holds})
			s.after(time.Minute, fresh.String())
			s.moved()
			if s.pinned(slot.Default) {
				s.t.Error("the failback is still held up")
			}
		},
		"has served between two rounds": func(s *site) {
			s.standBy()
			s.after(lastPause, onlyWaits)
			s.set(world{d2: Answer{Started: []netip.Addr{fresh}, Revision: 2}})
			s.Elect("d1", "d1")
			s.role.SetLease(slot.Default, boottime.Now()+time.Hour)
			s.after(lastPause, fresh.String())
			s.moved()
		},
		"hangs": func(s *site) {
			s.set(world{hangs: true})
			s.after(lastPause+moveTimeout, fresh.String())
		},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.set(world{d2: holds, unfit: true})
				s.list(fresh)
				s.after(time.Minute, onlyWaits)
				then(s)
			})
		})
	}
}
