package replica

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// firstRelease is a cluster with a member at level 0.
type firstRelease struct {
	Node
	t       *testing.T
	machine *fsm.Machine
}

func (firstRelease) State() cluster.State {
	return cluster.State{Members: []cluster.Member{{Name: "old"}}}
}

func (firstRelease) Alone() error { return nil }

func (firstRelease) ReadIndex(context.Context) (uint64, error) { return 0, nil }

func (f firstRelease) Propose(_ context.Context, entry []byte) (uint64, []byte, error) {
	if bytes.Contains(entry, []byte(`"limit"`)) {
		f.t.Errorf("the first release skips %s", entry)
	}
	index := f.machine.State().Index() + 1
	return index, f.machine.Apply(&raft.Log{Index: index, Data: entry}).([]byte), nil
}

func TestLimitWithFirstRelease(t *testing.T) {
	machine := fsm.New(nil)
	r := New(Config{Node: firstRelease{t: t, machine: machine}, Machine: machine})
	table := &ipvs.Document{Services: []ipvs.Service{{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))}}}
	if _, err := r.Write(t.Context(), api.Write{ID: "a", Wait: api.WaitNone, Replace: table}); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Write(t.Context(), api.Write{ID: "b", Wait: api.WaitNone, Replace: &ipvs.Document{}}); api.KindOf(err) != api.Refused {
		t.Errorf("an empty table: %v, want a refusal", err)
	}
}

func TestOnlyAnOperatorRaisesALaterLevel(t *testing.T) {
	machine := fsm.New(nil)
	r := New(Config{Node: firstRelease{t: t, machine: machine}, Machine: machine})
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
