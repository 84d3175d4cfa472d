package replica

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestOnlyAChangeRaisesTheLevel(t *testing.T) {
	list, _ := ipvs.ParseScope("tcp://10.9.0.70:80,443")
	key := list[0].Service
	addList := ipvs.Change{Op: ipvs.AddService, Key: key, Service: &ipvs.Service{Key: key, NoVIP: true}}
	write := func(w api.Write) func(context.Context, *Replica) error {
		return func(ctx context.Context, r *Replica) error {
			w.Wait = api.WaitNone
			if w.ID == "" {
				w.ID = "b"
			}
			result, err := r.Write(ctx, w)
			if result.Changed && !result.Repeated {
				return fmt.Errorf("reported as a change: %+v", result)
			}
			return err
		}
	}
	web := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))
	first := api.Write{ID: "a", Wait: api.WaitNone, Changes: []ipvs.Change{{Op: ipvs.AddService, Key: web, Service: &ipvs.Service{Key: web, NoVIP: true}}}}
	large := []ipvs.Change{addList}
	for n := range 1000 {
		d := ipvs.DefaultDestination
		d.Addr, d.Comment = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 8, byte(n >> 8), byte(n)}), 0), strings.Repeat("x", ipvs.MaxComment)
		large = append(large, ipvs.Change{Op: ipvs.AddDestination, Key: key, Destination: &d})
	}
	for name, tc := range map[string]struct {
		run  func(context.Context, *Replica) error
		want api.Kind // of the refusal
	}{
		"an empty part":    {run: write(api.Write{Only: list, Granted: list, Replace: &ipvs.Document{}})},
		"added and gone":   {run: write(api.Write{Changes: []ipvs.Change{addList, {Op: ipvs.DeleteService, Key: key}}})},
		"no groups":        {run: write(api.Write{Changes: []ipvs.Change{{Op: ipvs.SetGroups, Groups: &ipvs.Groups{}}}})},
		"a retry":          {run: write(first)},
		"a confirmation":   {run: func(ctx context.Context, r *Replica) error { return r.Confirm(ctx, r.State().Revision()) }},
		"another revision": {write(api.Write{IfRevision: new(uint64(99)), Changes: []ipvs.Change{addList}}), api.Conflict},
		"a used id":        {write(api.Write{ID: "a", Changes: []ipvs.Change{addList}}), api.IDReused},
		"too large":        {write(api.Write{Changes: large}), api.TooLarge},
		"a plan": {run: func(ctx context.Context, r *Replica) error {
			_, err := r.Plan(ctx, api.Proposal{Changes: []ipvs.Change{addList}})
			return err
		}},
		"a director as it is": {run: func(ctx context.Context, r *Replica) error {
			_, _, err := r.Propose(ctx, fsm.Command{ID: "b", Request: fsm.Configure{{Node: "d1", IfNotDrained: true}}})
			return err
		}},
	} {
		r := newBeside(&cluster.Member{Level: fsm.MaxLevel, Reachable: true}, 0)
		machine := r.machine
		// Without an origin, as 0.1.0 has stored it, the first write leaves the level at 0.
		if _, _, err := r.Propose(t.Context(), fsm.Command{ID: first.ID, Request: fsm.Edit(first.Changes)}); err != nil {
			t.Fatal(err)
		}
		err := tc.run(t.Context(), r)
		if refused := tc.want != ""; refused != (err != nil) || refused && api.KindOf(err) != tc.want || machine.State().Level() != 0 {
			t.Errorf("%s: level %d, error %v", name, machine.State().Level(), err)
		}
	}
}
