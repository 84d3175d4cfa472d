package replica_test

import (
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestGuard(t *testing.T) {
	typo := netip.MustParseAddr("10.90.0.100")
	table := func(text string) *ipvs.Document {
		doc, err := configs.ParseTable([]byte(text), "table")
		if err != nil {
			t.Fatal(err)
		}
		return &doc
	}
	const web = `services: [{service: "tcp://10.9.0.100:80", destinations: [{address: "10.9.0.21:80"}]}]`
	empty, auto := table("services: []\nvips: auto"), table(web+"\nvips: auto")
	bare, gateway := table("services: []\nvips: [{address: 10.9.0.100}]"), table(web+"\nvips: [{address: 10.9.0.100}, {address: 10.9.0.1}]")
	mistyped := table(strings.Replace(web, "10.9.0.100", typo.String(), 1))
	add := ipvs.Change{Op: ipvs.AddService, Key: mistyped.Services[0].Key, Service: &ipvs.Service{Key: mistyped.Services[0].Key}}
	for name, tt := range map[string]struct {
		before        *ipvs.Document
		write         api.Write
		refusal, vips string
	}{
		"the only VIP":           {bare, api.Write{Replace: empty}, "remove the VIP 10.9.0.100, so", ""},
		"allowed":                {bare, api.Write{Replace: empty, AllowDeletes: new(1)}, "", "VIP 10.9.0.100 removed"},
		"force is no allowance":  {bare, api.Write{Replace: empty, Force: true}, "--allow-deletes 1 ", ""},
		"rollback":               {bare, api.Write{Rollback: new(uint64)}, "--allow-deletes 1 ", ""},
		"list to auto":           {gateway, api.Write{Replace: auto, AllowDeletes: new(0)}, "the VIP 10.9.0.1,", ""},
		"within the limit":       {gateway, api.Write{Replace: auto}, "", "VIP 10.9.0.1 removed"},
		"a service and a VIP":    {gateway, api.Write{Replace: empty, AllowDeletes: new(1)}, "--allow-deletes 2 ", ""},
		"both in a rollback":     {gateway, api.Write{Rollback: new(uint64)}, "--allow-deletes 2 ", ""},
		"a service counts once":  {auto, api.Write{Replace: empty, AllowDeletes: new(1)}, "", "VIP 10.9.0.100 removed"},
		"a VIP with a service":   {auto, api.Write{Replace: table(web + "\nvips: []"), AllowDeletes: new(0)}, "that would remove the VIP 10.9.0.100", ""},
		"a mistyped table":       {auto, api.Write{Replace: mistyped}, "no director can take the address (d1, d2: elsewhere)", ""},
		"a mistyped new service": {auto, api.Write{Changes: []ipvs.Change{add}}, "--force", ""},
		"forced":                 {auto, api.Write{Changes: []ipvs.Change{add}, Force: true}, "", "VIP 10.90.0.100 added"},
	} {
		t.Run(name, func(t *testing.T) {
			node := nodetest.New(func(id, method string, _ []byte) ([]byte, error) {
				if method == peers.Clients {
					return []byte("{}"), nil
				} else if method != peers.Examine {
					return nil, nil
				} else if id == "d3" {
					return nil, errors.New("no contact")
				}
				return json.Marshal(impact.Answer{typo: {Obstacle: "elsewhere"}})
			})
			node.Elect("d1", "d1")
			r := node.Replica
			first, err := r.Write(t.Context(), api.Write{ID: "a", Replace: tt.before})
			if err != nil || len(first.Warnings) != 1 || !strings.Contains(first.Warnings[0].Message, "d3: no contact") {
				t.Fatalf("the first table: %+v, %v", first, err)
			}
			tt.write.ID = "b"
			got, err := r.Write(t.Context(), tt.write)
			if tt.refusal != "" {
				if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), tt.refusal) || r.State().Revision() != first.Revision {
					t.Errorf("%v, want no change and a refusal with %q", err, tt.refusal)
				}
				return
			}
			if err != nil || impact.Describe(got.VIPs) != tt.vips || (len(got.Pending) > 0) != tt.write.Force {
				t.Fatalf("%+v, %v, want %q", got, err, tt.vips)
			}
			if history, err := r.History(t.Context()); err != nil || impact.Describe(history[2].VIPs) != tt.vips {
				t.Errorf("history: %+v, %v", history, err)
			}
			if again, err := r.Write(t.Context(), api.Write{ID: "a", Replace: tt.before}); err != nil || !again.Repeated {
				t.Errorf("a late retry of the first table: %+v, %v", again, err)
			}
		})
	}
}

func TestRollbackToServicesWithoutVIPs(t *testing.T) {
	node := nodetest.New(func(_, _ string, _ []byte) ([]byte, error) { return []byte("{}"), nil })
	node.Elect("d1", "d1")
	var revisions []uint64
	for _, vips := range []string{"[]", "auto"} {
		doc, err := configs.ParseTable([]byte("services: [{service: 'tcp://10.9.0.100:80'}]\nvips: "+vips), "table")
		if err != nil {
			t.Fatal(err)
		}
		got, err := node.Replica.Write(t.Context(), api.Write{ID: vips, Replace: &doc, Wait: api.WaitNone})
		if err != nil {
			t.Fatal(err)
		}
		revisions = append(revisions, got.Revision)
	}
	back := api.Write{ID: "back", Rollback: &revisions[0], Wait: api.WaitNone}
	if _, err := node.Replica.Write(t.Context(), back); api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "(with the VIP 10.9.0.100)") {
		t.Fatalf("%v, want a refusal that names the VIP", err)
	}
	back.AllowDeletes = new(1)
	if got, err := node.Replica.Write(t.Context(), back); err != nil || !got.Changed {
		t.Errorf("with an allowance: %+v, %v", got, err)
	}
}
