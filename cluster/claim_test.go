package cluster

import (
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

func TestHandicapsHoldAFailbackUp(t *testing.T) {
	firewall, sysctl := Handicap{Key: "firewall", Why: "firewall"}, Handicap{Key: "sysctl", Why: "sysctl"}
	failed, outage := Handicap{Why: "failed"}, Handicap{Key: "api", Why: "outage", Pins: true}
	many := append(slices.Repeat([]Handicap{firewall}, 2*maxHandicaps), sysctl)
	for name, tt := range map[string]struct {
		leader, preferred []Handicap
		want              string
	}{
		"none":                 {nil, nil, ""},
		"only the leader":      {[]Handicap{firewall}, nil, ""},
		"only the preferred":   {nil, []Handicap{firewall}, "firewall"},
		"shared":               {[]Handicap{firewall}, []Handicap{firewall}, ""},
		"shared hides nothing": {[]Handicap{firewall}, []Handicap{firewall, sysctl}, "sysctl"},
		"both have failed":     {[]Handicap{failed}, []Handicap{failed}, "failed"},
		"no move could finish": {[]Handicap{outage}, nil, "on the active director, outage"},
		"too many to compare":  {[]Handicap{firewall}, many, "firewall (and 17 more)"},
	} {
		b := &base{cfg: Config{Failback: time.Second, Claim: func() Claim { return Claim{70, tt.preferred} }}}
		var sent, h hello
		b.addClaim(&sent, false)
		if data, err := json.Marshal(sent); err != nil || json.Unmarshal(data, &h) != nil {
			t.Fatal(err)
		}
		c := h.claimant(Claim{50, tt.leader})
		if c.obstacle.Why != tt.want || c.ready != (tt.want == "") || c.preference != 70 {
			t.Errorf("%s: %+v, want the obstacle %q", name, c, tt.want)
		}
	}
}

func TestAFailedTenureHoldsAFailbackUp(t *testing.T) {
	h := hello{Fitness: Fitness{Failed: &lease.Failure{Fitness: Fitness{Class: 8, Reasons: []string{"no IPv6"}}}}}
	(&base{cfg: Config{Failback: time.Second, Claim: func() Claim { return Claim{Preference: 70} }}}).addClaim(&h, false)
	if c := h.claimant(Claim{}); c.ready || !strings.HasSuffix(c.obstacle.Why, "no IPv6") {
		t.Errorf("%+v", c)
	}
}

// TestNoLeaderFailsBackToAHandicap changes the leader while the preferred director has a handicap.
func TestNoLeaderFailsBackToAHandicap(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		var (
			preferred atomic.Value // its name
			mended    atomic.Bool
		)
		_, w, nodes := examined(t, func(cfg *Config) {
			name := cfg.Node
			cfg.Failback, cfg.Claim = leaderInterval, func() Claim {
				if preferred.Load() != name {
					return Claim{}
				} else if mended.Load() {
					return Claim{Preference: 70}
				}
				return Claim{70, []Handicap{{Why: "its last attempt failed", Remedy: "transfer"}}}
			}
		})
		preferred.Store(nodes[2].cfg.Node)
		for _, leader := range nodes[:2] {
			eventually(t, "a failback that waits", func() bool {
				if !leader.raft.isLeader() {
					_ = leader.Transfer(t.Context(), leader.cfg.Node) // repeated until it leads
				}
				f := leader.State().Failback
				return f.ID == nodes[2].ID() && f.Due.IsZero() && strings.Contains(f.Obstacle, "failed") && f.Remedy == "transfer"
			}, nodes...)
		}
		mended.Store(true)
		eventually(t, "the failback", func() bool { holder, _ := w.held(); return holder == nodes[2].cfg.Node }, nodes...)
	})
}
