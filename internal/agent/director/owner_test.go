package director

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A fakePath records what it is told, and does nothing.
type fakePath struct {
	ingress.None
	serves   bool
	fence    vip.Fence
	until    time.Duration
	prepared bool
	relay    func() bool
	flows    func() bool
	changed  notify.Change
}

func (p *fakePath) TakesVIPs() bool                                           { return true }
func (p *fakePath) Prepared(slot.ID) bool                                     { return p.prepared }
func (p *fakePath) Relay(context.Context, slot.ID, string, []netip.Addr) bool { return p.relay() }
func (p *fakePath) RelayFlows(context.Context, slot.ID) bool                  { return p.flows() }
func (p *fakePath) Changed() <-chan struct{}                                  { return p.changed.Next() }

func (p *fakePath) Serve(_ slot.ID, until time.Duration) { p.until = until }
func (p *fakePath) Status() vip.Status                   { return vip.Status{Owner: p.serves, Fence: p.fence} }

// TestOwnerPushesTheLease checks that the path gets the VIPs with the end of the lease only in
// the active role, and gets the end of the lease at once.
func TestOwnerPushesTheLease(t *testing.T) {
	k := &fakePath{until: -1}
	leased := 0
	o := &owner{path: k, role: &role.Current{}, leased: func() { leased++ }}
	o.Hold(time.Second)
	if k.until != -1 {
		t.Errorf("before the table is known, the path gets a lease until %s", k.until)
	}
	vips := &ingress.Placement{Addresses: []vip.Address{{Interface: "eth0"}}}
	o.role.Set(role.Role{VIPs: vips})
	o.push()
	if k.until != 0 {
		t.Errorf("a standby's path gets a lease until %s", k.until)
	}
	o.role.Set(role.Role{VIPs: vips, Owns: slot.Of(slot.Default)})
	o.push()
	if k.until != time.Second {
		t.Errorf("the active director's path gets a lease until %s", k.until)
	}
	o.Hold(2 * time.Second)
	if k.until != 2*time.Second || leased != 1 {
		t.Errorf("the renewed lease ends at %s; %d leases have begun", k.until, leased)
	}
	if o.Hold(0); k.until != 0 {
		t.Errorf("after the end of the lease the path has one until %s", k.until)
	}
}

// TestOwnerIsReady checks that a successor is ready when its daemons match the active role and the
// VIPs are behind the shut fence.
func TestOwnerIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &fakePath{}
		o := &owner{path: k, role: &role.Current{}}
		ready := make(chan struct{})
		go func() { defer close(ready); o.AwaitReady(t.Context()) }()
		isReady := func() bool {
			synctest.Wait()
			select {
			case <-ready:
				return true
			default:
				return false
			}
		}
		if isReady() {
			t.Error("ready without daemons and VIPs")
		}
		o.role.Set(role.Role{Prepared: true})
		if isReady() {
			t.Error("ready without VIPs")
		}
		k.prepared = true
		if k.changed.Tell(); !isReady() {
			t.Error("not ready with daemons and VIPs")
		}
	})
}

// TestOwnerHandsOverOnce checks that the next owner gets the newest connections while this host still
// serves, if this host can relay, and otherwise after it has left the VIPs.
func TestOwnerHandsOverOnce(t *testing.T) {
	for relays, want := range map[bool]string{true: "drain relay hand-over left", false: "drain relay left hand-over"} {
		var steps []string
		o := &owner{
			leaving:     func(context.Context) { steps = append(steps, "drain") },
			sources:     func() []netip.Addr { return nil },
			balancesUDP: func() bool { return false },
			path:        &fakePath{relay: func() bool { steps = append(steps, "relay"); return relays }},
			handOver: func(context.Context, slot.ID, string, time.Duration) bool {
				steps = append(steps, "hand-over")
				return true
			},
		}
		for range 2 { // moves
			steps = nil
			o.Leave(t.Context(), "d2")
			if relays {
				steps = append(steps, "left")
			}
			before := len(steps)
			if err := o.Release(t.Context(), "d2"); err != nil {
				t.Fatal(err)
			}
			if !relays {
				steps = slices.Insert(steps, before, "left")
			}
			if got := strings.Join(steps, " "); got != want {
				t.Errorf("with a relay: %t: %s, want %s", relays, got, want)
			}
		}
	}
}

// TestOwnerLingers checks that an owner keeps serving its connections for most of its lease if it cannot
// hand all of them over.
func TestOwnerLingers(t *testing.T) {
	for complete, want := range map[bool]time.Duration{true: 0, false: 150 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			var flushed time.Time
			o := &owner{
				leaving:     func(context.Context) {},
				sources:     func() []netip.Addr { return nil },
				balancesUDP: func() bool { return false },
				flush:       func(context.Context, string) bool { flushed = time.Now(); return true },
				path:        &fakePath{serves: true, relay: func() bool { return true }},
				handOver:    func(context.Context, slot.ID, string, time.Duration) bool { return complete },
			}
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			began := time.Now()
			if o.Leave(ctx, "d2"); time.Since(began) != want {
				t.Errorf("complete handover: %t: left after %v, want %v", complete, time.Since(began), want)
			}
			if !complete && flushed.Sub(began) != want {
				t.Error("the connections that were established meanwhile were not flushed")
			}
		})
	}
}

// TestOwnerHandsOverFlowsLast: UDP flows are relayed only when the next owner knows the older ones, and a flush follows.
func TestOwnerHandsOverFlowsLast(t *testing.T) {
	for _, c := range []struct {
		lists, flushes, relays bool
		want                   string
	}{
		{true, true, true, "relay hand-over flows flush"},
		{false, true, true, "relay hand-over flush flows flush"},
		{true, false, true, "relay hand-over flows flush hand-over"},
		{false, false, true, "relay hand-over flush"},
		{true, true, false, "relay hand-over flows"},
	} {
		var steps []string
		step := func(name string, result bool) bool { steps = append(steps, name); return result }
		o := &owner{
			leaving:     func(context.Context) {},
			sources:     func() []netip.Addr { return nil },
			balancesUDP: func() bool { return true },
			path:        &fakePath{relay: func() bool { return step("relay", true) }, flows: func() bool { return step("flows", c.relays) }},
			handOver:    func(context.Context, slot.ID, string, time.Duration) bool { return step("hand-over", c.lists) },
			flush:       func(context.Context, string) bool { return step("flush", c.flushes) },
		}

		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			o.Leave(ctx, "d2")
		})
		if got := strings.Join(steps, " "); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// TestAGroupIsNotReleasedBehindAnUnknownFence: the last process may have left it open.
func TestAGroupIsNotReleasedBehindAnUnknownFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for fence, released := range map[vip.Fence]bool{vip.FenceUnknown: false, vip.FenceShut: true, vip.FenceOff: true} {
			o := &owner{slot: 1, path: &fakePath{fence: fence}, role: &role.Current{}}
			if err := o.Release(t.Context(), ""); (err == nil) != released {
				t.Errorf("the fence is %s: %v", fence, err)
			}
		}
	})
}

// TestOwnerAnnouncesItsArrival: the connection sync does not depend on the former owner for that.
func TestOwnerAnnouncesItsArrival(t *testing.T) {
	told := false
	o := &owner{path: &fakePath{}, role: &role.Current{}, fitness: func() (f cluster.Fitness) { return f }, arriving: func() { told = true }}
	o.role.Set(role.Role{Prepared: true})
	if _, err := o.receive(t.Context(), nil); !told {
		t.Errorf("the sync was not told: %v", err)
	}
}

// A preparingPath records until when it is prepared.
type preparingPath struct {
	fakePath
	until time.Duration
}

func (p *preparingPath) Prepare(_ slot.ID, until time.Duration) { p.until = until }

func (p *preparingPath) Receive(context.Context, slot.ID, []vip.Uplink) ([]vip.Uplink, error) {
	return nil, nil
}

func TestAFailedMoveEndsTheAdmission(t *testing.T) {
	p := &preparingPath{}
	o := &owner{path: p, role: &role.Current{}, length: time.Second, fitness: func() (f cluster.Fitness) { return f }, arriving: func() {}}
	o.role.Set(role.Role{Prepared: true})

	if _, err := o.receive(t.Context(), nil); err != nil || p.until == 0 {
		t.Fatalf("it is not prepared: %v", err)
	}
	if o.Hold(0); p.until != 0 {
		t.Errorf("it admits relayed packets until %v", p.until)
	}
}
