package director

import (
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestFitness(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	lasting := func(d time.Duration) time.Time { return now.Add(-d) }
	refused := func(code fault.Code, object string, d time.Duration) func(h *eligibility) {
		return func(h *eligibility) {
			h.kernel.Errors = append(h.kernel.Errors, fault.Fault{Code: code, Object: object, Message: "no module", Since: lasting(d)})
		}
	}
	untaken := func(code fault.Code, object string, d time.Duration) func(h *eligibility) {
		return func(h *eligibility) {
			h.vips.Errors = append(h.vips.Errors, fault.Fault{Code: code, Object: object, Message: "not allowed", Since: lasting(d)})
		}
	}
	active := func(h *eligibility) { h.active = true }
	drain := func(h *eligibility) { h.set.Drained = true }
	unsynced := func(h *eligibility) { h.synced = false }
	for _, tt := range []struct {
		name  string
		ill   []func(*eligibility)
		class fault.Class
		says  string // all reasons
	}{
		{"well", nil, 0, ""},
		{"cold", []func(*eligibility){unsynced}, fault.ClassNotSynced, "connection table not yet synchronised"},
		{"an active one is warm", []func(*eligibility){unsynced, active}, 0, ""},
		{"drained", []func(*eligibility){drain}, fault.ClassDrained, "drained by the operator"},
		{"a drained active one", []func(*eligibility){drain, active}, fault.ClassDrained, "drained by the operator"},
		{"refused service", []func(*eligibility){refused(fault.Refused, "tcp://10.9.0.1:80", time.Second)}, fault.ClassIncomplete, "the kernel refuses tcp://10.9.0.1:80: no module"},
		{"two refused", []func(*eligibility){refused(fault.Refused, "tcp://10.9.0.1:80", time.Hour), refused(fault.Refused, "timeouts", time.Hour)}, fault.ClassIncomplete, "the kernel refuses tcp://10.9.0.1:80: no module (and 1 more)"},
		{"refused a moment ago", []func(*eligibility){refused(fault.Refused, "tcp://10.9.0.1:80", time.Second/2)}, 0, ""},
		{"the active one has more time", []func(*eligibility){active, refused(fault.Refused, "tcp://10.9.0.1:80", 2*time.Second)}, 0, ""},
		{"but not for ever", []func(*eligibility){active, refused(fault.Refused, "tcp://10.9.0.1:80", 3*time.Second)}, fault.ClassIncomplete, "the kernel refuses tcp://10.9.0.1:80: no module"},
		{"not yet converged", []func(*eligibility){func(h *eligibility) { h.kernel.Converged = false }}, 0, ""},
		{"unreadable kernel", []func(*eligibility){refused(fault.Kernel, "table", time.Second)}, fault.ClassNotServing, "the kernel cannot be programmed: no module"},
		{"cold without IPVS", []func(*eligibility){unsynced, refused(fault.NoIPVS, "kernel", time.Hour)}, fault.ClassNotServing, "the kernel cannot be programmed: no module"},
		{"cold with an unreadable kernel", []func(*eligibility){unsynced, refused(fault.Kernel, "table", time.Hour)}, fault.ClassNotServing, "the kernel cannot be programmed: no module"},
		{"cold, and unreadable for a moment", []func(*eligibility){unsynced, refused(fault.Kernel, "table", 0)}, fault.ClassNotSynced, "connection table not yet synchronised"},
		{"kernel not read yet", []func(*eligibility){func(h *eligibility) { h.kernel.LastFull = time.Time{} }}, fault.ClassNotServing, "the kernel is being programmed"},
		{"not caught up", []func(*eligibility){func(h *eligibility) { h.caughtUp = false }}, fault.ClassNotServing, "not yet caught up with the leader; the kernel is not programmed until then"},
		{"sync daemon", []func(*eligibility){refused(fault.Sync, "sync daemons", time.Second)}, fault.ClassIsolated, "connections are not synchronised: no module"},
		{"tracked", []func(*eligibility){func(h *eligibility) {
			h.tracked = []fault.Fault{{Code: fault.TrackedGateway, Message: "gateway 10.9.0.1 does not answer", Since: lasting(0)}}
		}}, fault.ClassIsolated, "gateway 10.9.0.1 does not answer"},
		{"a tracked interface of the active one", []func(*eligibility){active, func(h *eligibility) {
			h.tracked = []fault.Fault{{Code: fault.TrackedInterface, Message: "interface eth1 has no carrier", Since: lasting(0)}}
		}}, fault.ClassIsolated, "interface eth1 has no carrier"},
		{"a gateway of the active one, a moment ago", []func(*eligibility){active, func(h *eligibility) {
			h.tracked = []fault.Fault{{Code: fault.TrackedGateway, Message: "gateway 10.9.0.1 does not answer", Since: lasting(time.Second)}}
		}}, 0, ""},
		{"VIP not allowed", []func(*eligibility){untaken(fault.VIP, "10.9.0.100/32@eth0", time.Second)}, fault.ClassNoVIPs, "vip 10.9.0.100/32@eth0: not allowed"},
		{"no record of VIPs", []func(*eligibility){untaken(fault.VIPRecord, "record", time.Hour), untaken(fault.VIPRoutes, "routes", time.Hour), untaken(fault.VIPAnswers, "interface eth1", time.Hour)}, 0, ""},
		{"VIP not in the record yet", []func(*eligibility){untaken(fault.VIP, "10.9.0.100/32@eth0", time.Second/10)}, 0, ""},
		{"no fence", []func(*eligibility){untaken(fault.VIPFence, "fence", time.Second)}, fault.ClassNoVIPs, "vip fence: not allowed"},
		{"no announcements", []func(*eligibility){untaken(fault.VIPAnnouncements, "announcements", time.Second)}, fault.ClassNoVIPs, "vip announcements: not allowed"},
		{"no announcements for a moment", []func(*eligibility){untaken(fault.VIPAnnouncements, "announcements", time.Second/2)}, 0, ""},
		{"no announcements by the active one", []func(*eligibility){active, untaken(fault.VIPAnnouncements, "announcements", 2*time.Second)}, 0, ""},
		{"VIP without interface", []func(*eligibility){func(h *eligibility) {
			h.unmapped = []fault.Fault{{Code: fault.VIP, Object: "vip 10.1.0.1/24", Message: "no network inside", Since: lasting(time.Second)}}
		}}, fault.ClassNoVIPs, "vip 10.1.0.1/24: no network inside"},
		{"link of VIPs down", []func(*eligibility){untaken(fault.VIPWithoutLink, "10.9.0.100/32@eth0", time.Hour), func(h *eligibility) { h.vips.Down = []string{"eth0"} }}, fault.ClassLinkDown, "the VIP interface is down: eth0"},
		{
			"all at once",
			[]func(*eligibility){unsynced, drain, refused(fault.Refused, "tcp://10.9.0.1:80", time.Hour), func(h *eligibility) { h.vips.Down = []string{"eth0"} }},
			fault.ClassLinkDown | fault.ClassIncomplete | fault.ClassDrained | fault.ClassNotSynced,
			"the VIP interface is down: eth0; the kernel refuses tcp://10.9.0.1:80: no module; drained by the operator; connection table not yet synchronised",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := eligibility{
				now: now, caughtUp: true, synced: true, set: fsm.Director{Node: "d1", Preference: 60},
				kernel: reconcile.Status{LastFull: lasting(time.Minute), Converged: true},
			}
			for _, spoil := range tt.ill {
				spoil(&h)
			}
			f := h.fitness()
			if got := strings.Join(f.Reasons, "; "); f.Class != int(tt.class) || got != tt.says || f.Preference != 60 {
				t.Errorf("class %d, preference %d: %s\nwant %d: %s", f.Class, f.Preference, got, tt.class, tt.says)
			}
			if f.Class > 127 {
				t.Errorf("class %d is beyond the cluster's limit", f.Class)
			}
		})
	}
}

// TestSettle checks that a standby reports recovery from a fault later if the active director may be slower to
// notice the same recovery.
func TestSettle(t *testing.T) {
	h := eligibility{now: time.Now(), caughtUp: true, kernel: reconcile.Status{LastFull: time.Now()}}
	h.tracked = []fault.Fault{{Code: fault.TrackedGateway, Lag: time.Second}}
	if f := h.fitness(); f.Settle != 4*time.Second {
		t.Errorf("with a lost gateway: %v, want 4s", f.Settle)
	}
	h.tracked = nil
	if f := h.fitness(); f.Class == 0 || f.Settle != 0 {
		t.Errorf("without connections: class %d, %v, want 0s", f.Class, f.Settle)
	}
}

// having returns a director whose only faults are the given ones.
func having(faults ...fault.Fault) eligibility {
	now := time.Unix(1_000_000, 0)
	return eligibility{now: now, caughtUp: true, synced: true, kernel: reconcile.Status{LastFull: now}, tracked: faults}
}

func TestSharedFaultHidesNoOther(t *testing.T) {
	codes := []fault.Code{
		fault.TrackedGateway, fault.TrackedProcess, fault.TrackedCheck, fault.TrackedUnknown, fault.Sync, fault.ServersUnreachable,
		fault.VIP, fault.VIPAnnouncements, fault.VIPLink, fault.Refused, fault.Diverged, fault.Drained,
	}
	for _, shared := range append(codes, fault.NoIPVS) {
		for _, own := range append(codes, fault.CatchingUp) {
			both := fault.Fault{Code: shared, Subject: fault.Subject{Tracked: "a"}}
			if !having(both).fitness().Fitter(having(both, fault.Fault{Code: own, Subject: fault.Subject{Tracked: "b"}}).fitness()) {
				t.Errorf("%s everywhere hides %s", shared, own)
			}
		}
	}
	some := having(fault.Fault{Code: fault.VIP, Object: "a"}, fault.Fault{Code: fault.VIP, Object: "b"})
	if !some.fitness().Fitter(having(fault.Fault{Code: fault.NoVIPInterface}).fitness()) {
		t.Error("a director that takes no VIP does not rank below one that lacks two")
	}
}

// A director that has started since the fault began has never read its kernel.
func TestRestartDuringASharedKernelFault(t *testing.T) {
	for _, code := range []fault.Code{fault.NoIPVS, fault.Kernel} {
		running, restarted := having(), having()
		running.kernel.Errors = []fault.Fault{{Code: code}}
		restarted.kernel = reconcile.Status{Errors: running.kernel.Errors}
		if running.fitness().Compare(restarted.fitness()) != 0 {
			t.Errorf("%s: %+v, but after a restart %+v", code, running.fitness(), restarted.fitness())
		}
		if restarted.kernel.Errors[0].Since = restarted.now; !having().fitness().Fitter(restarted.fitness()) {
			t.Errorf("%s: an unprogrammed kernel does not count while its fault is new", code)
		}
	}
}

func TestMoveIsExplainedByTheNewestFault(t *testing.T) {
	now := having().now
	h := having(
		fault.Fault{Code: fault.TrackedGateway, Message: "a shared fault", Since: now.Add(-time.Hour)},
		fault.Fault{Code: fault.TrackedProcess, Message: "no process", Since: now.Add(-time.Second)},
	)
	if got, want := h.fitness().Why(), "no process; a shared fault"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestNoResultRanksAsAFailure(t *testing.T) {
	unknown := fault.Fault{Code: fault.TrackedUnknown, Subject: fault.Subject{Tracked: "a"}, Since: having().now}
	h := having(unknown)
	if !having().fitness().Fitter(h.fitness()) {
		t.Error("a standby without a result is as fit as one that passes")
	}
	if h.active, h.now = true, h.now.Add(4*time.Second); !eligible(h.fitness()) {
		t.Error("a restart of the checker counts against the active director")
	}
	if h.now = h.now.Add(time.Second); eligible(h.fitness()) {
		t.Error("the active director stays eligible without a result")
	}
	failed := fault.Fault{Code: fault.TrackedCheck, Subject: fault.Subject{Tracked: "a"}}
	if having(failed).fitness().Compare(having(failed, unknown).fitness()) != 0 {
		t.Error("one object counts twice")
	}
}

func TestOnlyThePrimaryMayServe(t *testing.T) {
	for code, listed := range map[fault.Code]int{fault.NotPrimary: 0, fault.PrimaryUnknown: 1} {
		h := having(fault.Fault{Code: code, Since: having().now, Lag: time.Second})
		h.active = true
		if f := h.fitness(); !f.Barred || len(f.Reasons) != 1 {
			t.Errorf("%s: %+v", code, f)
		}
		if faults := (condition{eligibility: h}).faults(); len(faults) != listed {
			t.Errorf("%s: status lists %v", code, faults)
		}
	}
}
