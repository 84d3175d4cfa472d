package api

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestVIPStates(t *testing.T) {
	var doc ipvs.Document
	err := json.Unmarshal([]byte(`{"groups": {"edge": {"vips": ["10.9.0.3"], "everywhere": true}},
		"services": [{"service": "tcp://10.9.0.1:80"}, {"service": "tcp://10.9.0.1:443"}, {"service": "tcp://10.9.0.2:80"}]}`), &doc)
	if err != nil {
		t.Fatal(err)
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	first := []netip.Addr{netip.MustParseAddr("10.9.0.1")}
	for _, c := range []struct {
		name    string
		d1      NodeStatus
		serving *Serving
		want    string // holders and unknown of the first two addresses
	}{
		{"one is missing", NodeStatus{VIPs: first, VIPCount: 1}, &Serving{Node: "d1"}, "[d1] [] [] []"},
		{"a list that is cut", NodeStatus{VIPs: first, VIPCount: 2}, &Serving{Node: "d1"}, "[d1] [] [d1] []"},
		{"a list that is cut, and one is missing", NodeStatus{VIPCount: 1}, &Serving{Node: "d1"}, "[] [d1] [] [d1]"},
		{"unreachable", NodeStatus{State: StateUnreachable}, nil, "[] [d1] [] [d1]"},
		{"unreachable, and another serves", NodeStatus{State: StateUnreachable}, &Serving{Node: "d2"}, "[] [] [] []"},
	} {
		c.d1.Name, c.d1.Role = "d1", RoleDirector
		s := Status{VIPCount: 2, Serving: c.serving, Nodes: []NodeStatus{c.d1}, Groups: []GroupSummary{{Name: "edge", Serving: []string{"d2"}, Reserve: []string{"d1"}}}}
		v := VIPStates(table, s, 3)
		if got := fmt.Sprint(v[0].Holders, v[0].Unknown, v[1].Holders, v[1].Unknown); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
		if got := fmt.Sprintln(v[0].Implied, v[0].Services, v[2].Implied, v[2].Group, v[2].Holders, v[2].Reserve, len(VIPStates(table, s, 1))); got != "true 2 false edge [d2] [d1] 1\n" {
			t.Errorf("%s: %s", c.name, got)
		}
	}
}

func TestHoldersOfAnOwnedGroup(t *testing.T) {
	a, b := netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")
	table, err := ipvs.Document{Groups: ipvs.Groups{{Name: "web", VIPs: []netip.Addr{a, b}}}}.Table()
	if err != nil {
		t.Fatal(err)
	}
	web := GroupStatus{Name: "web", OneOwner: true, Share: &GroupShare{VIPCount: 1}}
	s := Status{
		Groups: []GroupSummary{{Name: "web", OneOwner: true, Serving: []string{"d1"}, Owner: &Serving{Node: "d1"}, Unknown: []string{"d2"}}},
		Nodes: []NodeStatus{
			{Name: "d1", Role: RoleDirector, VIPs: []netip.Addr{a}, VIPCount: 1, Groups: []GroupStatus{web}},
			{Name: "d2", Role: RoleDirector, State: StateUnreachable},
		},
	}
	got := ""
	for _, v := range VIPStates(table, s, 9) {
		got += fmt.Sprint(v.Group, v.Holders, v.Unknown, ";")
	}
	if want := "web[d1] [];web[] [];"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
