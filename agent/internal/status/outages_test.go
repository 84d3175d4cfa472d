package status

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/nodetest"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/metrics"
	"github.com/ipvs-ha/ipvs-ha/track"
)

func TestOutageWatch(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	w := outageWatch{}
	expect := func(now, lostSince int64, want events.Outage) {
		t.Helper()
		losses := map[string]events.Outage{}
		if lostSince > 0 {
			losses["a"] = events.Outage{Start: at(lostSince)}
		}
		if got := w.look(losses, at(now)); (len(got) == 0) != want.Start.IsZero() || len(got) != len(got[want]) {
			t.Errorf("at %d: %v, want %v", now, got, want)
		}
	}
	expect(2, 1, events.Outage{}) // a standby
	w.follow([]api.Event{{Kind: events.Serving, Time: at(3), Groups: []string{"a"}, OneOwner: true}})
	expect(4, 1, events.Outage{Start: at(3)})
	expect(5, 0, events.Outage{})
	expect(5, 5, events.Outage{}) // a crash loop
	expect(7, 0, events.Outage{})
	expect(8, 0, events.Outage{Start: at(3), End: at(7)})
	w.follow([]api.Event{{Kind: events.Withdrawn, Time: at(9), Groups: []string{"a"}, OneOwner: true}})
	expect(11, 10, events.Outage{}) // stopped after a drain
}

func TestLongDrainIsANote(t *testing.T) {
	var p past
	nodes := []api.NodeStatus{{Name: "d1"}, {Name: "d2", State: api.StateUnreachable}}
	for _, now := range []time.Duration{time.Minute, time.Hour} {
		p.note(ipvs.Table{}, 1, []fsm.Director{{Node: "d2", Drained: true}, {Node: "removed", Drained: true}}, now)
	}
	if early, due := p.longDrains(nodes, time.Hour), p.longDrains(nodes, 61*time.Minute); len(early) != 0 || len(due) != 1 || due[0].Severity != api.Note {
		t.Errorf("after 59 minutes: %v; after 60: %v", early, due)
	}
}

// bereft is a director whose real servers all fail their checks. It is not the active one, and so has no fault.
type bereft struct{}

func (bereft) Report(*api.NodeStatus, cluster.State) bool { return false }

func (bereft) Sample(state fsm.State, _ bool) *metrics.Director {
	effective := state.Effective()
	for s := range state.Table().Services() {
		effective = effective.WithVerdicts(ipvs.ServiceVerdict{Key: s.Key, Verdict: ipvs.Verdict{Shares: []ipvs.Share{{Address: s.Destinations[0].Addr}}}})
	}
	return &metrics.Director{Effective: effective}
}

func TestNoRealServerLeftIsAnOutage(t *testing.T) {
	for vip, want := range map[string]bool{"true": true, "false": false} {
		node, looked := nodetest.New(func(string, string, []byte) ([]byte, error) { return []byte("{}"), nil }), time.Now()
		node.Elect("d1", "d1")
		node.Apply(t, `{services: [{service: "tcp://10.9.0.100:80", vip: `+vip+`, checks: [tcp], destinations: ["10.9.0.21:80"]}]}`)
		r := New(Config{Node: node, Director: bereft{}, Replica: node.Replica})
		state, servers := node.Replica.State(), serverWatch{}
		dead := bereft{}.Sample(state, false).Effective
		if since := servers.look(state.Table(), dead, looked); !since.IsZero() {
			t.Errorf("an outage since %v, while the first checks may be running", since)
		}
		since := servers.look(state.Table(), dead, looked.Add(verdictDelay))
		if since := servers.look(state.Table(), state.Effective(), looked.Add(2*verdictDelay)); !since.IsZero() {
			t.Errorf("an outage since %v, with a healthy server", since)
		}
		if o, lost := r.losses(outageWatch{api.DefaultGroup: {}}, track.New(track.Config{}), looked, since)[api.DefaultGroup]; lost != want || lost && looked.Sub(o.Start) != 5*time.Second+verdictDelay {
			t.Errorf("vip: %s: %+v, want an outage: %t", vip, o, want)
		}
	}
}

func TestDrainedDirectorHasNoFailbackNote(t *testing.T) {
	for _, drained := range []bool{false, true} {
		state, err := fsm.State{}.Preview(fsm.Command{ID: "1", Request: fsm.Configure{{Node: "d2", Drained: &drained}}})
		if notes := pendingFailback(cluster.Failback{ID: "2", Name: "d2"}, state, time.Now()); err != nil || (len(notes) == 0) != drained {
			t.Errorf("drained %t: %v, %v", drained, notes, err)
		}
	}
}
