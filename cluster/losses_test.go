package cluster

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestSurvivorAmongReinstalledHosts follows the advice. The first hosts are reinstalled.
func TestSurvivorAmongReinstalledHosts(t *testing.T) {
	for name, tc := range map[string]struct {
		hosts, witness int
		dead           []string
	}{
		"directors":            {hosts: 3, dead: []string{"d1", "d2"}},
		"a witness survives":   {hosts: 3, witness: 3, dead: []string{"d1", "d2"}},
		"a witness is lost":    {hosts: 3, witness: 1, dead: []string{"d1", "d2"}},
		"two voters":           {hosts: 2, dead: []string{"d1"}},
		"two of five are left": {hosts: 5, dead: []string{"d1", "d2", "d3"}},
	} {
		variant(t, name, func(t *testing.T) {
			b := newBed(t, tc.hosts)
			var nodes []*running
			for host := 1; host <= tc.hosts; host++ {
				cfg := b.config(host, tc.hosts)
				cfg.Witness, cfg.File = host == tc.witness, "/etc/my lb.yaml"
				nodes = append(nodes, b.run(cfg))
			}
			formed(t, nodes...)
			time.Sleep(2 * settledInterval) // they store each other's names
			survivor, behind := nodes[tc.hosts-1], nodes[len(tc.dead):tc.hosts-1]
			for _, r := range behind {
				r.kill()
			}
			propose(t, survivor, "precious")
			eventually(t, "the change", func() bool { return survivor.fsm.has("precious") }, survivor)
			for _, r := range nodes {
				r.kill()
			}

			for i := range nodes {
				cfg := nodes[i].cfg
				if i < len(tc.dead) {
					cfg.Join = b.join[:len(tc.dead)] // as if the others had joined later
					if err := os.RemoveAll(cfg.DataDir); err != nil {
						t.Fatal(err)
					}
				}
				nodes[i] = b.run(cfg)
			}
			survivor, empty := nodes[tc.hosts-1], nodes[:len(tc.dead)]
			advice := fmt.Sprintf("run on %s: systemctl stop ipvs-ha; ipvs-ha recover --config '/etc/my lb.yaml' --dead %s --yes; systemctl start ipvs-ha",
				survivor.cfg.Node, strings.Join(tc.dead, ","))
			eventually(t, "the same advice everywhere", func() bool {
				return !slices.ContainsFunc(nodes, func(r *running) bool { s := r.State(); return !strings.Contains(s.Recovery+s.Waiting, advice) })
			}, nodes...)
			s := survivor.State()
			for _, m := range s.Members {
				if m.Reinstalled != slices.Contains(tc.dead, m.Name) || s.Waiting != "" {
					t.Errorf("%+v; it waits: %s", m, s.Waiting)
				}
			}

			survivor.stop()
			cfg := survivor.cfg
			cfg.FSM = &list{}
			recovery, err := OpenRecovery(cfg, tc.dead)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := recovery.Run(); err != nil || recovery.Close() != nil {
				t.Fatal(err)
			}
			all := append(slices.Clone(empty), b.run(cfg))
			for _, r := range nodes[len(tc.dead) : tc.hosts-1] {
				if r.stop(); os.RemoveAll(r.cfg.DataDir) != nil {
					t.Fatal("cannot empty ", r.cfg.DataDir)
				}
				all = append(all, b.run(r.cfg))
			}
			formed(t, all...)
			eventually(t, "the change everywhere, and no advice", func() bool {
				return !slices.ContainsFunc(all, func(r *running) bool { return !r.fsm.has("precious") || r.State().Recovery != "" })
			}, all...)
		})
	}
}
