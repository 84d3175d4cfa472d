package replica_test

import (
	"crypto/rand"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func replacing(t *testing.T, services ...string) api.Write {
	t.Helper()
	doc, err := configs.ParseTable([]byte("services: ["+strings.Join(services, ", ")+"]"), "table")
	if err != nil {
		t.Fatal(err)
	}
	return api.Write{ID: rand.Text(), Replace: &doc, AllowDeletes: new(100)}
}

func warningOf(code string, list []api.Warning) api.Warning {
	if i := slices.IndexFunc(list, func(w api.Warning) bool { return w.Code == code }); i >= 0 {
		return list[i]
	}
	return api.Warning{}
}

func TestGuardOfOwnPorts(t *testing.T) {
	team := ipvs.Scope{{Prefix: netip.MustParsePrefix("10.0.0.0/8")}, {Prefix: netip.MustParsePrefix("fd09::/64")}}
	for _, tt := range []struct {
		before, after, names string
		blocks               bool
	}{
		{"", "tcp+udp://10.9.0.11:1024-65535", "cluster port of d1", true},
		{"", "udp://10.9.0.12:80,7401", "gossip port of d2", true},
		{"", "tcp://[fd09::13]:80,7402", "API port of d3", true},
		{"", "tcp://10.8.0.12:80,8443", "API port of d2", true},
		{"", "tcp://10.9.0.12:80,7402", "", false},
		{"", "udp://10.9.0.11:80,7402", "", false},
		{"", "tcp://10.9.0.100:1024-65535", "", false},
		{"", "tcp://10.9.0.11:7400", "cluster port of d1", false},
		{"tcp://10.9.0.11:7400", "tcp://10.9.0.11:80,7400", "cluster port", true},
		{"tcp://10.9.0.11:7000-7399", "tcp://10.9.0.11:7000-7400", "cluster port", true},
		{"tcp://10.9.0.11:80,7401", "tcp+udp://10.9.0.11:80,7401", "gossip port", true},
		{"tcp://10.9.0.11:80,7401", "tcp://10.9.0.11:81,7401", "", false},
	} {
		t.Run(tt.after, func(t *testing.T) {
			node := nodetest.New(nil)
			node.SetAddresses("10.9.0.11:7400", "10.9.0.12:7400", "[fd09::13]:7400")
			node.Status = func() []api.NodeStatus { return []api.NodeStatus{{Address: "10.9.0.12:7400", API: "10.8.0.12:8443"}} }
			node.Elect("d1", "d1")
			table := func(key string) api.Write { return replacing(t, fmt.Sprintf("{service: %q, vip: false}", key)) }
			write := func(key string, force bool, granted ipvs.Scope) error {
				w := table(key)
				w.Force, w.Granted = force, granted
				_, err := node.Replica.Write(t.Context(), w)
				return err
			}
			if tt.before != "" {
				if err := write(tt.before, true, nil); err != nil {
					t.Fatal(err)
				}
			}
			plan, err := node.Replica.Plan(t.Context(), api.Proposal{Replace: table(tt.after).Replace})
			if w := warningOf(impact.NodeAddress, plan.Warnings); err != nil || w.Blocks != tt.blocks || !strings.Contains(w.Message, tt.names) || tt.names == "" && w.Code != "" {
				t.Errorf("plan: %+v, %v", w, err)
			}
			if tt.blocks {
				if err := write(tt.after, false, nil); api.KindOf(err) != api.Refused {
					t.Errorf("without force: %v", err)
				}
				if err := write(tt.after, true, team); api.KindOf(err) != api.Forbidden {
					t.Errorf("a limited token: %v", err)
				}
			}
			if err := write(tt.after, tt.blocks, nil); err != nil {
				t.Error(err)
			}
			revision := node.Replica.State().Revision()
			if err := write("tcp://10.9.0.100:80", true, nil); err != nil {
				t.Fatal(err)
			}
			if tt.blocks {
				for want, w := range map[api.Kind]api.Write{api.Refused: {}, api.Forbidden: {Force: true, Granted: team}} {
					w.ID, w.Rollback, w.Only = rand.Text(), &revision, team
					if _, err := node.Replica.Write(t.Context(), w); api.KindOf(err) != want {
						t.Errorf("a rollback of a part: %v, want %s", err, want)
					}
				}
			}
			if _, err := node.Replica.Write(t.Context(), api.Write{ID: "back", Rollback: &revision}); err != nil {
				t.Errorf("a whole rollback: %v", err)
			}
		})
	}
}

func TestGuardOfSize(t *testing.T) {
	const small = `{service: "tcp://10.9.0.100:80,443", snat: auto}`
	large := func(ranges int) string {
		var ports []string
		for i := range ranges {
			ports = append(ports, fmt.Sprintf("%d-%d", 512*i+513, 512*i+1022))
		}
		return `{service: "tcp+udp://10.9.0.70:` + strings.Join(ports, ",") + `", snat: [10.9.0.70, 10.9.0.71]}`
	}
	node := nodetest.New(nil)
	node.Elect("d1", "d1")
	r, ctx := node.Replica, t.Context()
	refused := func(w api.Write) {
		t.Helper()
		w.Force = true
		_, planned := r.Plan(ctx, api.Proposal{Replace: w.Replace, Rollback: w.Rollback, Only: w.Only})
		_, written := r.Write(ctx, w)
		for _, err := range []error{planned, written} {
			if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "limit of 400000") || strings.Contains(err.Error(), "10.9.0.100") {
				t.Errorf("want a refusal for the large list, have %v", err)
			}
		}
	}
	warned := func(result api.WriteResult, err error) {
		t.Helper()
		if err != nil || warningOf(impact.TooLarge, result.Warnings).Code == "" {
			t.Fatalf("want a warning, have %+v, %v", result.Warnings, err)
		}
	}
	stored := replacing(t, small, large(63))
	refused(stored)

	if _, err := r.Write(ctx, replacing(t, small, large(1))); err != nil { // raises the level
		t.Fatal(err)
	}
	entries, err := fsm.Command{V: fsm.Version, ID: "unguarded", Request: fsm.Replace(*stored.Replace)}.Entries()
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		_, _, _ = node.Propose(ctx, e)
	}
	revision, archive := r.State().Revision(), replica.NewArchive(r, "test", [32]byte{})
	backup, err := archive.Backup(ctx)
	if err != nil {
		t.Fatal(err)
	}
	refused(replacing(t, small, large(64)))
	warned(r.Write(ctx, replacing(t, small, large(62))))
	refused(api.Write{ID: "part", Rollback: &revision, Only: ipvs.Scope{{Prefix: netip.MustParsePrefix("10.9.0.64/28")}}})
	warned(r.Write(ctx, api.Write{ID: "back", Rollback: &revision}))
	warned(r.Write(ctx, replacing(t, large(63))))
	warned(archive.Restore(ctx, api.Write{ID: "restore"}, api.Restore{File: backup}))

	if list := impact.Of(impact.TableOnly{}, impact.TableOnly(r.State().Table())).Warnings; warningOf(impact.TooLarge, list).Code == "" {
		t.Errorf("validate: %+v", list)
	}
}
