package grouplease

import "testing"

// TestAsksFallIntoStep with the rounds of the leader's lease, whose timer is a little late each time.
func TestAsksFallIntoStep(t *testing.T) {
	for seed := range uint64(5) {
		w := three.start(seed, nil)
		w.run(second + w.upTo(100*ms))
		for round := range 100 {
			w.run(w.hosts[0].profile.CalmInterval() + w.upTo(ms))
			for _, h := range w.hosts {
				if h.machine.Soon() {
					h.do(h.machine.Advance)
				}
				if round >= 80 && h.machine.said.Sent != h.clock() {
					t.Fatalf("seed %d: %s has asked %v before round %d", seed, h.id, h.clock()-h.machine.said.Sent, round)
				}
			}
		}
	}
}
