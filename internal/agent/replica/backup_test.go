package replica_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

// withServices returns a cluster whose table has so many services at 10.9.0.100. obstacle keeps the directors from that VIP.
func withServices(t *testing.T, count int, obstacle string) *nodetest.Node {
	node := nodetest.New(func(_, method string, _ []byte) ([]byte, error) {
		if method != peers.Examine {
			return nil, nil
		}
		return json.Marshal(impact.Answer{netip.MustParseAddr("10.9.0.100"): {Obstacle: obstacle}})
	})
	node.Elect("d1", "d1")
	text := "services:\n"
	for i := range count {
		text += fmt.Sprintf("- {service: 'tcp://10.9.0.100:%d', destinations: [{address: '10.9.0.21:%[1]d'}]}\n", 80+i)
		doc, err := configs.ParseTable([]byte(text), "table")
		if err == nil {
			_, err = node.Replica.Write(t.Context(), api.Write{ID: api.NewID(), Replace: &doc})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return node
}

func backupOf(t *testing.T, node *nodetest.Node) []byte {
	file, err := replica.NewArchive(node.Replica, "lb", [32]byte{1}).Backup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestRestoreIsGuarded(t *testing.T) {
	file, empty := backupOf(t, withServices(t, 1, "")), backupOf(t, withServices(t, 0, ""))
	for name, tt := range map[string]struct {
		services          int
		obstacle, cluster string
		write             api.Write
		restore           api.Restore
		refusal           string
	}{
		"rebuilt":        {0, "", "lb", api.Write{}, api.Restore{File: file}, ""},
		"many deletions": {6, "", "lb", api.Write{Force: true}, api.Restore{File: file}, "--allow-deletes 5"},
		"allowed":        {6, "", "lb", api.Write{AllowDeletes: new(5)}, api.Restore{File: file}, ""},
		"empty backup":   {1, "", "lb", api.Write{}, api.Restore{File: empty}, "--allow-deletes 1"},
		"other network":  {0, "elsewhere", "lb", api.Write{}, api.Restore{File: file}, "no director can take"},
		"forced":         {0, "elsewhere", "lb", api.Write{Force: true}, api.Restore{File: file}, ""},
		"other cluster":  {0, "", "test", api.Write{Force: true}, api.Restore{File: file}, "--from-cluster lb"},
		"named cluster":  {0, "", "test", api.Write{}, api.Restore{File: file, FromCluster: "lb"}, ""},
		"stale":          {2, "", "lb", api.Write{IfRevision: new(uint64)}, api.Restore{File: file}, "has revision"},
		"truncated":      {2, "", "lb", api.Write{}, api.Restore{File: file[:len(file)-1]}, "damaged"},
		"later release":  {2, "", "lb", api.Write{}, api.Restore{File: []byte("ipvs-ha backup 2 \n")}, "upgrade"},
	} {
		t.Run(name, func(t *testing.T) {
			r := withServices(t, tt.services, tt.obstacle).Replica
			a, before := replica.NewArchive(r, tt.cluster, [32]byte{1}), r.State().Hash()
			_, _ = a.PlanRestore(t.Context(), tt.restore) // it changes nothing
			tt.write.ID = "restore"
			got, err := a.Restore(t.Context(), tt.write, tt.restore)
			if tt.refusal != "" {
				if err == nil || !strings.Contains(err.Error(), tt.refusal) || r.State().Hash() != before {
					t.Errorf("%v, want no change and a refusal with %q", err, tt.refusal)
				}
				return
			}
			if err != nil || !got.Changed || r.State().Table().Len() != 1 {
				t.Fatalf("%+v, %v", got, err)
			}
			if again, err := a.Restore(t.Context(), tt.write, tt.restore); err != nil || !again.Repeated || again.Revision != got.Revision {
				t.Errorf("a retry: %+v, %v", again, err)
			}
		})
	}
}

func TestRestoreWarns(t *testing.T) {
	node := withServices(t, 1, "")
	propose := func(r fsm.Request) {
		if _, _, err := node.Replica.Propose(t.Context(), fsm.Command{ID: api.NewID(), Request: r}); err != nil {
			t.Fatal(err)
		}
	}
	propose(fsm.ChangeTokens{Create: &fsm.Token{SHA256: strings.Repeat("a", 64), Token: access.Token{Name: "ci", Role: access.Read}}})
	propose(fsm.Configure{{Node: "d9", Drained: new(true)}})
	file := backupOf(t, node)
	propose(fsm.ChangeTokens{Revoke: "ci"})
	a := replica.NewArchive(node.Replica, "lb", [32]byte{1})
	for tokens, want := range [][]string{{"no-member"}, {"no-member", "revoked-token"}} {
		got, err := a.Restore(t.Context(), api.Write{ID: api.NewID()}, api.Restore{File: file, RestoreTokens: tokens == 1})
		if err != nil {
			t.Fatal(err)
		}
		if !slices.EqualFunc(got.Warnings, want, func(w api.Warning, code string) bool { return w.Code == code }) ||
			len(got.Restored.Changes) != tokens || len(node.Replica.State().Tokens()) != tokens {
			t.Errorf("%+v, %+v, want %d tokens and the warnings %v", got, got.Restored, tokens, want)
		}
	}
}

// unwell is a node beside a member of an older release. Its own state may be wrong.
type unwell struct {
	*nodetest.Node
	wrong bool
}

func (u unwell) State() cluster.State {
	s := u.Node.State()
	s.Members[1].Level = 3
	return s
}

func (u unwell) Divergence() *cluster.Divergence { return &cluster.Divergence{Wrong: u.wrong} }

func TestBackupsInUnwellCluster(t *testing.T) {
	archive := func(wrong bool, previous int) replica.Archive {
		c := replica.Config{Node: unwell{withServices(t, 0, ""), wrong}, Machine: fsm.New(nil), PreviousLevel: previous}
		return replica.NewArchive(replica.New(c), "lb", [32]byte{})
	}
	if _, err := archive(true, 0).Backup(t.Context()); api.KindOf(err) != api.Refused {
		t.Errorf("a backup of a wrong state: %v", err)
	}
	file, err := archive(false, 0).Backup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := archive(false, 3).PlanRestore(t.Context(), api.Restore{File: file}); api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "d2 runs an older release") {
		t.Errorf("a restore beside an older release: %v", err)
	}
	if _, err := archive(false, 0).PlanRestore(t.Context(), api.Restore{File: file}); err != nil {
		t.Errorf("a restore that needs only a level of the previous release: %v", err)
	}
}

func TestRestoreRepeatsNoEvents(t *testing.T) {
	r, log := withServices(t, 0, "").Replica, events.NewLog("d1", nil, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go r.ReportChanges(ctx, log)
	if _, err := replica.NewArchive(r, "lb", [32]byte{}).Restore(ctx, api.Write{ID: "a"}, api.Restore{File: backupOf(t, withServices(t, 1, ""))}); err != nil {
		t.Fatal(err)
	}
	if got := awaitChange(ctx, log); len(got) != 2 || got[0].Kind != events.Restored {
		t.Errorf("events: %+v", got)
	}
}
