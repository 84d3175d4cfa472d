package timing

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestProfilesPass(t *testing.T) {
	for _, name := range append(Names, "") {
		p, err := ByName(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Check(); err != nil {
			t.Errorf("profile %q: %v", name, err)
		}
	}
	if _, err := ByName("slow"); err == nil {
		t.Error("a profile that does not exist")
	}
}

// TestLimitsKeepTheLeaseUseful checks that the safety margins take a small part of the lease, and
// that one lost renewal has no effect.
func TestLimitsKeepTheLeaseUseful(t *testing.T) {
	for _, lease := range []time.Duration{MinLease, MaxLease} {
		if off := FenceLateness + lease/Drift; off >= lease/5 {
			t.Errorf("of a lease of %s, %s are taken off", lease, off)
		}
		if interval := lease / Requests; interval > lease/4 {
			t.Errorf("a lease of %s is asked for every %s", lease, interval)
		}
	}
}

func TestCheck(t *testing.T) {
	slow := Profile{Lease: MaxLease, Heartbeat: 30 * time.Second, Election: 30 * time.Second, LeaderLease: 12 * time.Second, Transport: 30 * time.Second}
	tests := []struct {
		name string
		with Profile
		want string // expected error text, by key; "" = no error
	}{
		{"a longer one", Profile{Lease: 500 * ms, Heartbeat: 1200 * ms, Election: 1200 * ms, LeaderLease: 500 * ms, Transport: 1200 * ms}, ""},
		{"the shortest", Profile{Lease: MinLease, Stagger: MinLease, Heartbeat: 150 * ms, LeaderLease: 100 * ms}, ""},
		{"heartbeat", Profile{Heartbeat: 500 * ms}, "timing heartbeat: 500ms: must be at least 2.3 times lease (300ms), i.e. 690ms"},
		{"lease too long for the rest", Profile{Lease: 400 * ms}, "timing heartbeat: 700ms: must be at least 2.3 times lease (400ms), i.e. 920ms"},
		{"lease too short", Profile{Lease: MinLease - 1}, "timing lease: 19.999999ms: must be from 20ms to 10s"},
		{"lease too long", Profile{Lease: MaxLease + 1}, "timing lease: 10.000000001s: must be from 20ms to 10s"},
		{"election", Profile{Election: 699 * ms}, "timing election: 699ms: must be at least heartbeat, 700ms"},
		{"leader_lease above heartbeat", Profile{LeaderLease: 701 * ms}, "timing leader_lease: 701ms: must be at most heartbeat, 700ms"},
		{"leader_lease long", Profile{LeaderLease: 451 * ms}, "timing leader_lease: 451ms: must be at most 450ms, the longer of 1.5 times lease and 350ms"},
		{"leader_lease short", Profile{LeaderLease: 279 * ms}, "timing leader_lease: 279ms: must be at least 2/5 of heartbeat (700ms), i.e. 280ms"},
		{"transport", Profile{Transport: 300 * ms}, "timing transport: 300ms: must be above lease, 300ms"},
		{"stagger", Profile{Stagger: 301 * ms}, "timing stagger: 301ms: must be above 0 and at most lease, 300ms"},
		{"commit", Profile{Commit: MaxCommit + 1}, "timing commit: 10.000000001s: must be from 1ms to 10s"},
		{"commit as long as heartbeat", slow.With(Profile{Commit: slow.Heartbeat}), ""},
		{"commit above heartbeat", slow.With(Profile{Commit: slow.Heartbeat + ms}), "timing commit: 30.001s: must be from 1ms to 30s"},
	}
	lan, _ := ByName("lan")
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			err := lan.With(tt.with).Check()
			if tt.want == "" {
				if err != nil {
					t.Error(err)
				}
				return
			}
			var broken *Error
			if err == nil || !errors.As(err, &broken) || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v\nwant %s", err, tt.want)
			}
		})
	}
	if err := (Profile{Heartbeat: 200 * ms, Election: 200 * ms, LeaderLease: 150 * ms, Commit: 5 * ms}).Check(); err != nil {
		t.Errorf("without leases: %v", err)
	}
}

func TestFitsTick(t *testing.T) {
	for _, tt := range []struct {
		profile string
		tick    time.Duration
		fits    bool
	}{
		{"rack", time.Millisecond, true},
		{"rack", 4 * ms, true},
		{"rack", 10 * ms, false},
		{"fast", 10 * ms, true},
		{"lan", 10 * ms, true},
	} {
		p, _ := ByName(tt.profile)
		if err := p.FitsTick(tt.tick); (err == nil) != tt.fits {
			t.Errorf("%s with a tick of %s: %v", tt.profile, tt.tick, err)
		}
	}
	if err := (Profile{}).FitsTick(10 * ms); err != nil {
		t.Errorf("without leases: %v", err)
	}
}

func TestDiffers(t *testing.T) {
	lan, _ := ByName("lan")
	if text := lan.Differs(lan); text != "" {
		t.Errorf("from itself: %s", text)
	}
	if text, want := lan.Differs(lan.With(Profile{Lease: 100 * ms, Commit: ms})), "lease 100ms, not 300ms, commit 1ms, not 500ms"; text != want {
		t.Errorf("%q, want %q", text, want)
	}
}
