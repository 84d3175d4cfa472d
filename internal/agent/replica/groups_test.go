package replica

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// upgrading is a cluster whose member d2 has the given level.
type upgrading struct {
	firstRelease
	level *int
}

func (u upgrading) State() cluster.State {
	return cluster.State{Members: []cluster.Member{{Name: "d2", Witness: true, Reachable: true, Level: *u.level}}}
}

func TestGroupsWithOlderMember(t *testing.T) {
	machine, level := fsm.New(nil), 3
	r := New(Config{Node: upgrading{firstRelease{t: t, machine: machine}, &level}, Machine: machine, Logger: slog.New(slog.DiscardHandler)})
	groups := ipvs.Groups{{Name: "edge", VIPs: []netip.Addr{netip.MustParseAddr("192.0.2.6")}, Everywhere: true}}
	edit := api.Write{ID: "a", Wait: api.WaitNone, Force: true, Changes: []ipvs.Change{{Op: ipvs.SetGroups, Groups: &groups}}}
	_, edited := r.Write(t.Context(), edit)
	_, replaced := r.Write(t.Context(), api.Write{ID: "b", Wait: api.WaitNone, Replace: &ipvs.Document{Groups: groups}})
	_, planned := r.Plan(t.Context(), api.Proposal{Replace: &ipvs.Document{Groups: groups}})
	for _, err := range []error{edited, replaced, planned} {
		if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "groups, which need a newer release on every member:\nd2 runs an older release") {
			t.Errorf("%v, want a refusal that names d2", err)
		}
	}
	if s := machine.State(); s.Index() != 0 {
		t.Fatalf("the log has %d entries", s.Index())
	}
	level = fsm.MaxLevel
	if _, err := r.Write(t.Context(), edit); err != nil || !machine.State().Table().Groups().Equal(groups) {
		t.Errorf("after the upgrade: %v, groups %v", err, machine.State().Table().Groups())
	}
}

func TestSNATAndListsWithOlderMember(t *testing.T) {
	for _, service := range []string{`{"service":"tcp://10.9.0.100:80","snat":"auto"}`, `{"service":"tcp://10.9.0.100:80,443"}`} {
		machine, level := fsm.New(nil), 5
		r := New(Config{Node: upgrading{firstRelease{t: t, machine: machine}, &level}, Machine: machine, Logger: slog.New(slog.DiscardHandler)})
		var table ipvs.Table
		if err := table.UnmarshalJSON([]byte(`{"services":[` + service + `]}`)); err != nil {
			t.Fatal(err)
		}
		edit := api.Write{ID: "a", Wait: api.WaitNone, Force: true, Changes: ipvs.Diff(ipvs.Table{}, table)}
		_, edited := r.Write(t.Context(), edit)
		_, planned := r.Plan(t.Context(), api.Proposal{Replace: new(table.Document())})
		for _, err := range []error{edited, planned} {
			if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "source NAT or port lists, which need a newer release on every member:\nd2 runs an older release") {
				t.Errorf("%s: %v, want a refusal that names d2", service, err)
			}
		}
		level = fsm.MaxLevel
		if _, err := r.Write(t.Context(), edit); err != nil || !machine.State().Table().Equal(table) {
			t.Errorf("%s after the upgrade: %v", service, err)
		}
	}
}

func TestPoolWithOlderMember(t *testing.T) {
	machine, level := fsm.New(nil), 7
	r := New(Config{Node: upgrading{firstRelease{t: t, machine: machine}, &level}, Machine: machine, Logger: slog.New(slog.DiscardHandler)})
	table := tableWithSources(t, `,"10.9.0.66"`)
	edit := api.Write{ID: "a", Wait: api.WaitNone, Force: true, Changes: ipvs.Diff(ipvs.Table{}, table)}
	_, edited := r.Write(t.Context(), edit)
	_, planned := r.Plan(t.Context(), api.Proposal{Replace: new(table.Document())})
	for _, err := range []error{edited, planned} {
		if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "several addresses in snat, which need a newer release on every member:\nd2") {
			t.Errorf("%v, want a refusal that names d2", err)
		}
	}
	level = fsm.MaxLevel
	if _, err := r.Write(t.Context(), edit); err != nil || !machine.State().Table().Equal(table) {
		t.Errorf("after the upgrade: %v", err)
	}
}
