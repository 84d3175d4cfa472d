package replica

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// beside is a cluster with the member d2. It commits each proposal at once.
type beside struct {
	Node
	machine *fsm.Machine
	d2      *cluster.Member
}

// newBeside returns a replica that takes previous for the level of the previous release.
func newBeside(d2 *cluster.Member, previous int) *Replica {
	d2.Name, d2.Witness = "d2", true
	machine := fsm.New(nil)
	return New(Config{Node: beside{machine: machine, d2: d2}, Machine: machine, PreviousLevel: previous, Logger: slog.New(slog.DiscardHandler)})
}

func (b beside) State() cluster.State { return cluster.State{Members: []cluster.Member{*b.d2}} }

func (beside) Alone() error { return nil }

func (beside) Rewound() bool { return false }

func (beside) ReadIndex(context.Context) (uint64, error) { return 0, nil }

func (b beside) Propose(_ context.Context, entry []byte) (uint64, []byte, error) {
	index := b.machine.State().Index() + 1
	return index, b.machine.Apply(&raft.Log{Index: index, Data: entry}).([]byte), nil
}

// levelBeforePools is the level below that of several addresses in snat.
const levelBeforePools = 7

func addPool(t *testing.T) api.Write {
	return api.Write{ID: "pool", Wait: api.WaitNone, Force: true, Changes: ipvs.Diff(ipvs.Table{}, tableWithSources(t, `,"10.9.0.66"`))}
}

func TestAMemberThatIsDownBlocksNoLevelOfThePreviousRelease(t *testing.T) {
	for _, lastLevel := range []int{0, levelBeforePools} {
		r := newBeside(&cluster.Member{Level: lastLevel}, 0)
		if _, err := r.Write(t.Context(), addPool(t)); err != nil || len(r.machine.State().History()) == 0 {
			t.Fatalf("a change beside level %d: %v, or no history", lastLevel, err)
		}

		service := r.machine.State().Table().Document().Services[0].Key
		dead := ipvs.Share{Address: netip.MustParseAddrPort("10.8.0.1:80"), Dead: true}
		report := fsm.Report{Term: 1, Services: []ipvs.ServiceVerdict{{Key: service, Verdict: ipvs.Verdict{Shares: []ipvs.Share{dead}}}}}
		if err := r.Report(t.Context(), report); err != nil || r.machine.State().Level() != feature.Deadlines {
			t.Errorf("a verdict beside level %d: %v, and the cluster has level %d", lastLevel, err, r.machine.State().Level())
		}
	}
}

func TestANewLevelNeedsEveryMember(t *testing.T) {
	const refusal = "several addresses in snat, which need a newer release on every member:\n"
	for _, c := range []struct {
		d2   cluster.Member
		want string
	}{
		{cluster.Member{Level: levelBeforePools, Reachable: true}, "d2 runs an older release: upgrade it"},
		{cluster.Member{Level: levelBeforePools}, "d2 does not answer"},
		{cluster.Member{}, "d2 does not answer"},
	} {
		r, write := newBeside(&c.d2, levelBeforePools), addPool(t)
		_, written := r.Write(t.Context(), write)
		_, planned := r.Plan(t.Context(), api.Proposal{Changes: write.Changes})
		for _, err := range []error{written, planned} {
			if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), refusal+c.want) {
				t.Errorf("%v, want a refusal with %q", err, c.want)
			}
		}
		if index := r.machine.State().Index(); index != 0 {
			t.Errorf("the log has %d entries", index)
		}

		c.d2.Level = fsm.MaxLevel
		if _, err := r.Write(t.Context(), write); err != nil || !r.machine.State().Table().UsesSNATPool() {
			t.Errorf("after the upgrade: %v", err)
		}
	}
}

func TestOnlyAnOperatorRaisesALaterLevel(t *testing.T) {
	r := newBeside(&cluster.Member{Level: fsm.MaxLevel, Reachable: true}, feature.Deadlines)
	command := fsm.Command{ID: "a", Request: fsm.Replace{PersistentClients: ipvs.ClientsStay}}
	if err := r.raiseUnasked(t.Context(), command); !errors.Is(err, fsm.ErrLevel) {
		t.Errorf("below the level: %v, want a refusal", err)
	}

	if _, _, err := r.commit(t.Context(), fsm.Command{ID: "b", Request: fsm.Raise(command.Level())}); err != nil {
		t.Fatal(err)
	}
	if err := r.raiseUnasked(t.Context(), command); err != nil {
		t.Errorf("at the level: %v", err)
	}
}
