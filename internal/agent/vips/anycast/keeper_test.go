package anycast

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

var (
	addr    = netip.MustParseAddr("192.0.2.6")
	allowed = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("2001:db8::/32")}
)

// having returns a host that has addr on these interfaces.
func having(on ...string) hostState {
	h := hostState{places: map[place]bool{}}
	for _, name := range on {
		h.places[place{name, addr}] = true
	}
	return h
}

func TestPlan(t *testing.T) {
	connected := having(Reserve, Serve)
	connected.subnets = []subnet{{netip.MustParsePrefix("192.0.2.0/25"), "eth0"}}
	for _, c := range []struct {
		name    string
		host    hostState
		wish    Wish
		expired bool
		want    string
		refused string
	}{
		{name: "new", host: having(), wish: Wish{Addr: addr, Serve: true, Reserve: true}, want: "+ipvs-reserve +ipvs-serve"},
		{name: "renewed", host: having(Reserve, Serve), wish: Wish{Addr: addr, Serve: true, Reserve: true}, want: "+ipvs-serve"},
		{name: "drained", host: having(Reserve, Serve), wish: Wish{Addr: addr, Reserve: true}, want: "-ipvs-serve"},
		{name: "old wishes", host: having(Reserve, Serve), wish: Wish{Addr: addr, Serve: true, Reserve: true}, expired: true, want: "-ipvs-serve"},
		{name: "no fallback any more", host: having(Reserve, Serve), wish: Wish{Addr: addr, Serve: true}, want: "-ipvs-serve -ipvs-reserve +ipvs-hidden +ipvs-serve"},
		{name: "no services yet", host: having(), wish: Wish{Addr: addr, Serve: true, Reserve: true, Waits: true}},
		{name: "restarted", host: having(Reserve), wish: Wish{Addr: addr, Reserve: true, Waits: true}},
		{
			name: "replaced by one outside vip.allow", host: having(Reserve, Serve), wish: Wish{Addr: netip.MustParseAddr("198.51.100.1"), Serve: true},
			want: "-ipvs-serve -ipvs-reserve", refused: "outside vip.allow",
		},
		{name: "connected", host: connected, wish: Wish{Addr: addr, Serve: true}, want: "-ipvs-serve -ipvs-reserve", refused: "192.0.2.0/25 of eth0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := makePlan(c.host, []Wish{c.wish}, allowed, !c.expired)
			var steps []string
			for _, s := range p.steps {
				steps = append(steps, map[bool]string{false: "-", true: "+"}[s.add]+s.on)
			}
			if got := strings.Join(steps, " "); got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
			if (len(p.refused) > 0) != (c.refused != "") || c.refused != "" && !strings.Contains(p.refused[0].Message, c.refused) {
				t.Errorf("refused: %+v, want %q", p.refused, c.refused)
			}
		})
	}
}

// fakeNetwork is a host whose addresses never expire.
type fakeNetwork struct {
	sync.Mutex
	hostState
	reads   int
	refuses error
}

func (n *fakeNetwork) read() (hostState, error) {
	n.Lock()
	defer n.Unlock()
	n.reads++
	return hostState{places: maps.Clone(n.places)}, nil
}

func (n *fakeNetwork) add(p place) error {
	n.Lock()
	defer n.Unlock()
	if n.refuses == nil {
		n.places[p] = true
	}
	return n.refuses
}

func (n *fakeNetwork) remove(p place) error {
	n.Lock()
	defer n.Unlock()
	delete(n.places, p)
	return nil
}

func TestKeeper(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNetwork{hostState: having(Reserve, Serve)}
		k := &Keeper{network: n, allow: allowed, log: slog.New(slog.DiscardHandler), wake: notify.NewPing()}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go k.Run(ctx)
		// after changes the host, lets a round pass, and checks where the address is.
		after := func(what string, change func(), want ...string) {
			t.Helper()
			n.Lock()
			change()
			n.Unlock()
			time.Sleep(renew)
			synctest.Wait()
			n.Lock()
			defer n.Unlock()
			if !maps.Equal(n.places, having(want...).places) {
				t.Fatalf("%s: the host has %v, want %v", what, n.places, want)
			}
		}
		served, later := []Wish{{Addr: addr, Serve: true, Reserve: true}}, boottime.Now()+time.Hour
		after("a start after a crash", func() {}, Reserve)
		after("serving", func() { k.Set(served, later) }, Reserve, Serve)
		if !k.Status().Serves() {
			t.Errorf("serving: %+v", k.Status())
		}
		after("flushed", func() { clear(n.places) }, Reserve, Serve)
		after("refused", func() { clear(n.places); n.refuses = errors.New("no permission") })
		if s := k.Status(); s.Serves() || !slices.ContainsFunc(s.Faults, func(f fault.Fault) bool { return f.Message == "no permission" }) {
			t.Errorf("refused: %+v", s)
		}
		after("allowed again", func() { n.refuses = nil }, Reserve, Serve)
		after("the follow loop hangs", func() { k.Set(served, boottime.Now()) }, Reserve)
		after("no groups", func() { k.Set(nil, 0) })
		after("idle", func() { n.reads = 0 })
		if n.reads != 0 {
			t.Errorf("%d reads without groups", n.reads)
		}
		after("serving again", func() { k.Set(served, later) }, Reserve, Serve)
		after("stopped", stop, Reserve)
	})
}

func TestLacks(t *testing.T) {
	n := &fakeNetwork{hostState: having(Reserve)}
	k := &Keeper{network: n, allow: allowed, log: slog.New(slog.DiscardHandler), wake: notify.NewPing()}
	wish := func(wishes ...Wish) func() { return func() { k.Set(wishes, 0) } }
	round := func() { k.round() }
	for _, step := range []struct {
		what  string
		do    func()
		lacks bool
	}{
		{"before the host was read", wish(), false},
		{"after the removal of an earlier agent's", round, true},
		{"when it is wished", wish(Wish{Addr: addr, Waits: true}), false},
		{"while it waits for its services", round, false},
		{"when it is added", func() { wish(Wish{Addr: addr})(); round() }, false},
		{"before the removal", wish(), false},
		{"after the removal", round, true},
	} {
		changed, before := k.Changed(), k.Lacks([]netip.Addr{addr})
		if step.do(); k.Lacks([]netip.Addr{addr}) != step.lacks {
			t.Errorf("%s: Lacks is %t", step.what, !step.lacks)
		}
		select {
		case <-changed:
		default:
			if step.lacks && !before {
				t.Errorf("%s: nobody is told", step.what)
			}
		}
	}
}
