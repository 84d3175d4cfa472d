package web_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// spread moves all addresses into the group edge, in which d1, d2 and d3 have these states.
func (c *cluster) spread(states [3]string, faults ...api.Fault) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := map[string][]string{api.GroupServing: {}, api.GroupReserve: {}, api.GroupWithdrawn: {}}
	c.status.Nodes, c.status.VIPCount, c.status.Faults = slices.Clone(c.status.Nodes), 0, faults
	for i, state := range states {
		n := &c.status.Nodes[i]
		g := api.GroupStatus{Name: "edge", State: state, Reason: "<b>unfit"}
		if state == api.GroupServing {
			g.Reason, g.Traffic = "", &api.GroupTraffic{PacketsPerSecond: 812}
		}
		n.Groups, n.VIPCount, in[state] = []api.GroupStatus{g}, 0, append(in[state], n.Name)
	}
	c.status.Groups = []api.GroupSummary{{
		Name: "edge", VIPs: []netip.Addr{netip.MustParseAddr("192.0.2.6")}, VIPCount: 1,
		Serving: in[api.GroupServing], Reserve: in[api.GroupReserve], Withdrawn: in[api.GroupWithdrawn], Unknown: []string{},
	}}
}

func testGroups(t *testing.T, browser *chromium) {
	const serving, reserve, withdrawn = api.GroupServing, api.GroupReserve, api.GroupWithdrawn
	c := newCluster(2)
	c.caller = `{"caller":"anna","role":"operator","may":["drain-director"]}`
	c.history = []api.Revision{{Revision: 128, Changes: changed("group edge added")}}
	c.status.Nodes[1].SyncPaths = []api.SyncPath{{Node: "d1", Transport: "cluster", DelayMS: 60}}
	c.status.Nodes[2].SyncPaths = []api.SyncPath{{Node: "d1", Transport: "cluster", DelayMS: 530}}
	c.spread([3]string{serving, serving, reserve})
	link := c.link(t)
	p := browser.open(t, link)
	p.shows("#headline", "2 of 3 directors serve group edge")
	p.shows("#vips [data-key=edge]", "d2: serves; at least 800 packets/s")
	p.shows("#vips [data-key=edge]", "d3: reserve; <b>unfit")
	p.shows("#nodes [data-key=d2]", "serves group edge")
	p.click("d1")
	p.shows("#nodes .more", "within 0.6 s")
	p.shows("#history", "group edge added")
	p.picture("groups")
	p.click("Drain d2")
	p.shows("dialog[open]", "d2 stops serving group edge")
	p.click("Cancel")

	c.spread([3]string{reserve, reserve, reserve})
	c.judge(api.Judgement{State: api.JudgedAttention, Service: api.ServiceDegraded}, nil)
	p.shows("#serving.weak", "Only reserves carry group edge")
	c.spread([3]string{withdrawn, withdrawn, withdrawn},
		api.Fault{Code: "group-withdrawn", Severity: api.Outage, Group: "edge", Message: "no director announces it"},
		api.Fault{Code: "no-ipvs", Severity: api.Outage, Message: "a second outage"})
	c.judge(api.Judgement{State: api.JudgedOutage, Service: api.ServiceNone, Title: "Nobody serves group edge"}, map[string]verdict{"edge": {clients: api.ClientsNotServed}})
	p.shows("#serving.outage", "Nobody serves group edge")
	p.shows("#faults .outage", "a second outage")
	finish(t, p, link)
}
