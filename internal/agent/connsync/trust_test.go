package connsync

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

func tableOf(t *testing.T, text string) ipvs.Table {
	t.Helper()
	s, _ := syncOf(t, text, nil)
	return s.replica.Merged()
}

// TestChangesOfTheTableAreSigns: a change that concerns copies is a sign until the kernels have followed it.
func TestChangesOfTheTableAreSigns(t *testing.T) {
	const web, server = `service: "tcp://10.9.0.100:80"`, `address: "10.9.0.21:80"`
	const servers = `destinations: [{` + server + `, forward: masq}]`
	before := tableOf(t, `services: [{`+web+`, `+servers+`}]`)
	for text, want := range map[string]bool{
		`services: [{` + web + `, ` + servers + `}]`:                                            false,
		`services: [{` + web + `, destinations: [{` + server + `, forward: masq, weight: 7}]}]`: false,
		`services: [{` + web + `, destinations: [{` + server + `, forward: droute}]}]`:          true,
		`services: [{` + web + `}]`:                                                             true,
		`services: [{` + web + `, ` + servers + `, persistence: {timeout: 300}}]`:               true,
		`services: [{` + web + `, ` + servers + `, snat: auto}]`:                                true,
		`services: [{` + web + `, ` + servers + `}, {service: "udp://10.9.0.100:53"}]`:          true,
		`{timeouts: {tcp: 30}, services: [{` + web + `, ` + servers + `}]}`:                     true,
	} {
		var s signs
		now := time.Now()
		s.noteTable(before, tableOf(t, text), now)
		if s.since(now.Add(settleTime)) != want || s.since(now.Add(settleTime+1)) {
			t.Errorf("%s: a sign for %v, want one: %t", text, s.until.Sub(now), want)
		}
	}
}

func TestADrainIsASignWithPersistence(t *testing.T) {
	for keys, want := range map[string]bool{"": false, "persistence: {timeout: 300}, ": true} {
		weighted := func(weight string) ipvs.Table {
			return tableOf(t, `services: [{service: "tcp://10.9.0.100:80", `+keys+`destinations: [{address: 10.9.0.21, weight: `+weight+`}]}]`)
		}
		if concernsCopies(weighted("1"), weighted("0")) != want || concernsCopies(weighted("1"), weighted("2")) {
			t.Errorf("with %q, want a sign for a drain: %t", keys, want)
		}
	}
}

func TestAFailedOwnerGetsNoLongPause(t *testing.T) {
	unreachable := func(context.Context, string) (io.ReadCloser, error) { return nil, io.ErrClosedPipe }
	m := mesh{follower: &conns.Follower{Fetch: unreachable}}
	longest := m.follower.Round(t.Context(), conns.Target{Active: "d1"}).Longest

	m.note(slot.Of(1), false)
	m.note(slot.Of(2), true)
	if longest == 0 || m.status(slot.Of(1)).Longest != 0 || m.status(slot.Of(2)).Longest != longest {
		t.Errorf("%s excuses the proofs of the slots %b", longest, m.failed.Load())
	}
	if m.note(slot.Of(1), true); m.status(slot.Of(1)).Longest != longest {
		t.Error("a proof does not end the failure")
	}
}

// TestCountersAreSigns: only a change of a counter is a sign, also one to zero, as after a restart of the daemon.
func TestCountersAreSigns(t *testing.T) {
	var s signs
	now := time.Now()
	for i, tt := range []struct {
		value uint64
		want  bool
	}{{0, false}, {3, true}, {3, false}, {0, true}} {
		now = now.Add(time.Second)
		if changed := s.count(&s.dropped, tt.value, now); changed != tt.want || s.since(now) != tt.want {
			t.Errorf("step %d: changed: %t, a sign: %t", i, changed, s.since(now))
		}
	}
}
