package turn

import (
	"context"
	"errors"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// In each case d1, which has the primary check, is about to restart. d2 has that check with other arguments and no key.
func TestARestartBarsNoOwner(t *testing.T) {
	type world struct {
		d1, d2      api.NodeStatus
		own, theirs tracked.Check
		silence     error
	}
	const runs, waits, refuses = "runs", "waits", "refuses"
	for name, c := range map[string]struct {
		change func(*world)
		want   string
	}{
		"d2 serves":           {func(*world) {}, refuses},
		"the same arguments":  {func(w *world) { w.theirs.Digests = w.own.Digests }, runs},
		"d2 has the key":      {func(w *world) { w.d2.Track[0].Primary, w.silence = true, errors.New("silent") }, runs},
		"no answer":           {func(w *world) { w.silence = errors.New("silent") }, runs},
		"d1 serves":           {func(w *world) { w.d1.State, w.d2.State = w.d2.State, w.d1.State }, runs},
		"nobody is a primary": {func(w *world) { w.d2.State, w.d2.Primary = api.StateStandby, api.PrimaryNo }, runs},
		"d2 has just started": {func(w *world) { w.d2.State = api.StateStandby }, waits},
		"its checker restarts": {func(w *world) {
			w.d2.State, w.d2.Primary, w.d2.Track[0].State = api.StateStandby, api.PrimaryUnknown, api.TrackedUnknown
		}, waits},
		"another group": {func(w *world) { w.own.Groups = ipvs.GroupNamesOf("db") }, runs},
		"d2 serves that group": {func(w *world) {
			w.own.Groups, w.d2.Groups = ipvs.GroupNamesOf("db"), []api.GroupStatus{{Name: "db", State: api.GroupServing}}
		}, refuses},
	} {
		w := world{
			d1:     api.NodeStatus{Name: "d1", Role: api.RoleDirector, State: api.StateStandby},
			d2:     api.NodeStatus{Name: "d2", Role: api.RoleDirector, State: api.StateActive, Primary: api.PrimaryYes, Track: []api.Tracked{{Kind: "exec", Name: "check"}}},
			own:    tracked.Check{Name: "exec check", Digests: []string{"1"}, Primary: true},
			theirs: tracked.Check{Name: "exec check", Digests: []string{"2"}},
		}
		c.change(&w)
		turn := Turn{Node: "d1", Checks: []tracked.Check{w.own}, Ask: func(context.Context, string) (tracked.Director, error) {
			return tracked.Director{Name: "d2", Checks: []tracked.Check{w.theirs}}, w.silence
		}}
		err := turn.checkBarred(t.Context(), api.Status{Nodes: []api.NodeStatus{w.d1, w.d2}, Groups: []api.GroupSummary{{Name: "db"}}}, w.d1)
		if (err == nil) != (c.want == runs) || errors.As(err, new(absentError)) != (c.want == refuses) {
			t.Errorf("%s: %v, want a turn that %s", name, err, c.want)
		}
	}
}
