package web_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// testSync checks that only a standby with a proof, a daemon and a working path looks healthy.
func testSync(t *testing.T, browser *chromium) {
	known, works := &api.ConnectionStatus{Known: true}, api.SyncPath{DelayMS: 50}
	backup := []ipvs.Daemon{{State: ipvs.Backup, Interface: "lo", SyncID: 7}}
	cases := []struct {
		node api.NodeStatus
		path api.SyncPath
		want string
	}{
		{api.NodeStatus{Name: "d2", SyncDaemons: backup, Connections: known}, works, "good: backup has the connections"},
		{api.NodeStatus{Name: "unmeasured", SyncDaemons: backup, Connections: known}, api.SyncPath{}, "soft: backup delay unknown"},
		{api.NodeStatus{Name: "broken", SyncDaemons: backup, Connections: known}, api.SyncPath{Broken: true}, "bad: backup gets no new connections"},
		{api.NodeStatus{Name: "guess", SyncDaemons: backup, Connections: &api.ConnectionStatus{Known: true, Guessed: 1}}, works, "warn: backup some copies are inexact"},
		{api.NodeStatus{Name: "off", Connections: &api.ConnectionStatus{Problem: "<b>sync is off"}}, api.SyncPath{}, "warn: no daemon may lack connections"},
		{api.NodeStatus{Name: "just-off", Connections: known}, works, "soft: no daemon receives no connections"},
		{api.NodeStatus{Name: "silent", SyncDaemons: backup}, works, "soft: backup connections unknown"},
		{api.NodeStatus{Name: "lost", State: api.StateUnreachable}, works, "soft: unknown"},
		{api.NodeStatus{Name: "witness", Role: api.RoleWitness, State: api.StateWitness}, api.SyncPath{}, ": "},
	}
	c := newCluster(1)
	c.caller = `{"caller":"anna","role":"read","may":[]}`
	c.status.Nodes = c.status.Nodes[:1]
	for _, tt := range cases {
		tt.node.Role = cmp.Or(tt.node.Role, api.RoleDirector)
		tt.node.State = cmp.Or(tt.node.State, api.StateStandby)
		tt.path.Node = tt.node.Name
		c.status.Nodes = append(c.status.Nodes, tt.node)
		c.status.Nodes[0].SyncPaths = append(c.status.Nodes[0].SyncPaths, tt.path)
	}
	link := c.link(t)
	p := browser.open(t, link)
	cell := func(node string) string {
		return fmt.Sprintf("((c) => [c.querySelector('.mark')?.classList[1], c.textContent].join(': '))(document.querySelector('[data-key=%s] .sync'))", node)
	}
	p.await(cell("d1"), "soft: master sends connections")
	for _, tt := range cases {
		p.await(cell(tt.node.Name), tt.want)
	}
	p.click("off")
	p.shows("#nodes .more", "<b>sync is off")
	p.click("d2")
	p.shows("#nodes .more", "backup on lo, id 7")

	change := func(edit func(nodes []api.NodeStatus)) {
		c.change(func() {
			c.status.Nodes = slices.Clone(c.status.Nodes)
			edit(c.status.Nodes)
		})
	}
	// The stream must bring this, although Known stays the same.
	change(func(n []api.NodeStatus) { n[1].Connections = &api.ConnectionStatus{Known: true, Deaf: true} })
	p.await(cell("d2"), "bad: backup gets no new connections")

	change(func(n []api.NodeStatus) {
		none := []string{}
		c.status.Groups = []api.GroupSummary{{Name: "edge", VIPs: []netip.Addr{}, Serving: []string{"d1", "d2"}, Reserve: none, Withdrawn: none, Unknown: none}}
		n[0].SyncDaemons = slices.Concat(backup, n[0].SyncDaemons)
		n[0].Connections = &api.ConnectionStatus{}
	})
	p.await(cell("d1"), "warn: master, backup may lack connections")

	// A working path from a third director does not make up for d2, which serves and sends nothing.
	toFirst := []api.SyncPath{{Node: "d1", DelayMS: 50}}
	change(func(n []api.NodeStatus) {
		n[0].Connections = known
		n[2].SyncPaths = toFirst
	})
	p.await(cell("d1"), "soft: master, backup delay unknown")
	change(func(n []api.NodeStatus) { n[1].SyncPaths = toFirst })
	p.await(cell("d1"), "good: master, backup has the connections")

	// Source NAT concerns d1 if it fails there or on an owner, but neither it nor a broken path of an idle director does.
	loseTranslations := func(node string) {
		change(func(n []api.NodeStatus) {
			n[2].SyncPaths = []api.SyncPath{{Node: "d1", Broken: true}}
			c.status.Faults = []api.Fault{{Code: "snat-sync", Severity: api.Attention, Nodes: []string{node}, Message: "no events"}}
		})
	}
	for _, node := range []string{"d1", "d2"} {
		loseTranslations(node)
		p.await(cell("d1"), "warn: master, backup may lack connections")
		loseTranslations("unmeasured")
		p.await(cell("d1"), "good: master, backup has the connections")
	}

	c.change(func() { c.status.Services = 0 })
	p.await("document.querySelectorAll('.sync, #sync:not([hidden])').length", "0")
	finish(t, p, link)
}
