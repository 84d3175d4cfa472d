package servers

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestDrainOfLastHealthyServerWarns(t *testing.T) {
	node := nodetest.New(func(_, _ string, _ []byte) ([]byte, error) { return []byte("{}"), nil })
	node.Elect("d1", "d1")
	doc, err := configs.ParseTable([]byte(`services:
- {service: "tcp://10.9.0.100:80", checks: [tcp], destinations: [{address: "10.9.0.21:80"}, {address: "10.9.0.22:80"}]}
- {service: "tcp://10.9.0.100:81", destinations: [{address: "10.9.0.21:81"}]}
- {service: "tcp://10.9.0.100:82", destinations: [{address: "10.9.0.21:82"}, {address: "10.9.0.23:82"}]}`), "table")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := node.Replica.Write(t.Context(), api.Write{ID: "a", Replace: &doc, Wait: api.WaitNone}); err != nil {
		t.Fatal(err)
	}
	web := doc.Services[0]
	down := ipvs.ServiceVerdict{Key: web.Key, Verdict: ipvs.Verdict{Shares: []ipvs.Share{{Address: web.Destinations[1].Addr}}}}
	if err := node.Replica.Report(t.Context(), fsm.Report{Term: 1, Services: []ipvs.ServiceVerdict{down}}); err != nil {
		t.Fatal(err)
	}
	got, err := NewInspector(node, node.Replica, nil).DrainServer(t.Context(), ipvs.Drain{Address: netip.MustParseAddr("10.9.0.21")})
	if err != nil || !got.Changed || len(got.Warnings) != 2 {
		t.Fatalf("%+v, %v, want a drain with two warnings", got, err)
	}
	for i, want := range []string{":80: the change leaves no healthy server, so new connections go to", ":81: the change leaves no healthy server, so new connections fail"} {
		if !strings.Contains(got.Warnings[i].Message, want) {
			t.Errorf("%q, want %q", got.Warnings[i].Message, want)
		}
	}
}

func TestDrainOfAPortThatAListIncludes(t *testing.T) {
	node := nodetest.New(func(_, _ string, _ []byte) ([]byte, error) { return []byte("{}"), nil })
	node.Elect("d1", "d1")
	inspector, server := NewInspector(node, node.Replica, nil), netip.MustParseAddr("10.9.0.21")
	apply := func(id, text string) ipvs.Document {
		doc, err := configs.ParseTable([]byte(text), "table")
		if err == nil {
			_, err = node.Replica.Write(t.Context(), api.Write{ID: id, Replace: &doc, Wait: api.WaitNone})
		}
		if err != nil {
			t.Fatal(err)
		}
		return doc
	}

	apply("a", `services: [{service: "tcp://10.9.0.100:80", destinations: [{address: "10.9.0.21:7001", forward: masq}]}]`)
	if _, err := inspector.DrainServer(t.Context(), ipvs.Drain{Address: server, Port: 7001}); err != nil {
		t.Fatal(err)
	}

	doc := apply("b", `services:
- {service: "tcp://10.9.0.100:81", destinations: [{address: "10.9.0.21:81"}, {address: "10.9.0.21:7001", forward: masq}]}
- {service: "tcp://10.9.0.100:80", destinations: [{address: "10.9.0.21:80"}]}
- {service: "tcp://10.9.0.101:80,7000-7009", destinations: [{address: 10.9.0.21}]}
- {service: "tcp://10.9.0.102:0", persistence: {timeout: 1m}, destinations: [{address: 10.9.0.22}]}`)
	single, list := doc.Services[1].Key, doc.Services[2].Key

	for _, c := range []struct {
		what   string
		drain  ipvs.Drain
		remedy string // "": the drain is accepted
	}{
		{"a port of the list", ipvs.Drain{Address: server, Port: 80}, "ipvs-ha server drain 10.9.0.21"},
		{"a port of its range", ipvs.Drain{Address: server, Port: 7005, Service: list}, "ipvs-ha server drain tcp://10.9.0.101:80,7000-7009 10.9.0.21"},
		{"a service for all ports", ipvs.Drain{Address: server.Next(), Port: 443}, "ipvs-ha server drain 10.9.0.22"},
		{"another port", ipvs.Drain{Address: server, Port: 81}, ""},
		{"a drain that is older than the list", ipvs.Drain{Address: server, Port: 7001, Deadline: ipvs.DeadlineAfter(5)}, ""},
		{"another service", ipvs.Drain{Address: server, Port: 80, Service: single}, ""},
		{"all ports of the list", ipvs.Drain{Address: server, Service: list}, ""},
		{"a port of the drained list", ipvs.Drain{Address: server, Port: 80}, ""},
	} {
		_, err := inspector.DrainServer(t.Context(), c.drain)
		_, stored := node.Replica.State().Effective().Drains().Find(c.drain.Target())
		refused := api.KindOf(err) == api.Refused && strings.HasSuffix(err.Error(), c.remedy)
		if c.remedy == "" && (err != nil || !stored) || c.remedy != "" && (!refused || stored) {
			t.Errorf("%s: %v, stored: %t, want the remedy %q", c.what, err, stored, c.remedy)
		}
	}
}

func TestDrainedServerShowsNoOldFailure(t *testing.T) {
	for share, want := range map[uint8]string{100: "", 0: "tcp: refused"} {
		if got := serverHealth(judge.Server{Check: "tcp", Reason: "refused", Share: share}, ipvs.Destination{}, true).Cause(); got != want {
			t.Errorf("share %d: %q, want %q", share, got, want)
		}
	}
}
