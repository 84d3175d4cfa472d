package connsync

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestOtherMaster(t *testing.T) {
	other := otherMaster{from: netip.MustParseAddr("10.9.0.51"), id: 141}
	const want = "10.9.0.51 is sending sync messages with this cluster's sync id, 141, and standbys of both clusters may take them; set a different sync.id in the table of one cluster; if 10.9.0.51 is a director of this cluster, run ipvs-ha release there"
	if f := other.fault(); f.Code != fault.SyncID || f.Message+"; "+f.Remedy != want {
		t.Errorf("%+v, want %s", f, want)
	}
}

// TestAnHeirIsNoOtherMaster has a director that first searches in its second round, and hears one message a second later.
func TestAnHeirIsNoOtherMaster(t *testing.T) {
	const search, moment = 2 * mastersEvery, 100 * time.Millisecond
	const message = search + time.Second
	for name, c := range map[string]struct {
		moves []time.Duration // of the role, away and back in turn
		found bool
	}{
		"no move":                          {found: true},
		"a move just after the message":    {moves: []time.Duration{message + moment}},
		"away and back during the search":  {moves: []time.Duration{search + moment, search + 2*moment}},
		"away and back before the search":  {moves: []time.Duration{search - 2*moment, search - moment}},
		"away and back before both rounds": {moves: []time.Duration{moment, 2 * moment}, found: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			current := &role.Current{}
			current.Set(role.Role{Active: true, Since: 1})
			for _, at := range c.moves {
				time.AfterFunc(at, func() { current.Set(current.Get().In(!current.Get().Active, 0, at)) })
			}

			onlyMaster := func() ipvs.Daemon {
				if !current.Get().Active {
					return ipvs.Daemon{}
				}
				return ipvs.Daemon{State: ipvs.Master, Interface: "eth0", SyncID: 141}
			}
			listen := func(ctx context.Context, _ ipvs.Daemon, _ time.Duration, _ func(netip.Addr) bool) (netip.Addr, error) {
				notify.Sleep(ctx, message-search)
				return netip.MustParseAddr("10.9.0.2"), nil
			}

			ctx, cancel := context.WithTimeout(t.Context(), search+listenForMasters)
			defer cancel()
			s := &Sync{role: current, log: slog.New(slog.DiscardHandler)}
			if err := s.findMasters(ctx, onlyMaster, listen); err != nil || (s.otherMaster.Load() != nil) != c.found {
				t.Errorf("%s: it has found %+v; error: %v", name, s.otherMaster.Load(), err)
			}
		})
	}
}
