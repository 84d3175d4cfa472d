package web_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// testJudgement checks that the banner shows the agent's judgement, and that nothing below contradicts it.
func testJudgement(t *testing.T, browser *chromium) {
	c := newCluster(0)
	c.caller, c.status.VIPCount = `{"caller":"anna","role":"read","may":[]}`, 1
	c.status.VIPs = []api.VIPState{{Address: netip.MustParsePrefix("10.9.0.100/32"), Holders: []string{"d1"}}}
	judge := func(j api.Judgement, faults ...api.Fault) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.status.Judgement, c.status.Faults = &j, faults
	}
	judge(api.Judgement{State: api.JudgedOK, Service: api.ServiceFull})
	link := c.link(t)
	p := browser.open(t, link)
	p.shows("#serving.good", "d1 serves")
	const green = "document.querySelectorAll('#nodes .mark.good, #vips .mark.good').length"
	p.await(green, "2")

	c.change(func() {
		c.unserved = map[string]verdict{api.DefaultGroup: {api.ClientsNotServed, "no process haproxy runs"}}
	})
	judge(api.Judgement{State: api.JudgedOutage, Service: api.ServiceNone, Title: "Nobody serves", Cause: "d1 has the VIP, but no process haproxy runs"},
		api.Fault{Code: "tracked", Severity: api.Outage, Nodes: []string{"d1", "d2"}, Message: "no process haproxy runs", Remedy: "start it", Impact: "NOBODY SERVES"})
	p.shows("#serving.outage", "Nobody serves")
	p.shows("#reason", "d1 has the VIP, but no process haproxy runs; start it")
	p.shows("#nodes [data-key=d1]", "no process haproxy runs")
	p.await(green, "0")
	c.change(func() {
		c.status.Faults = slices.Clone(c.status.Faults)
		c.status.Faults[0].Everywhere = "every director"
	})
	p.shows("#serving.outage", "A check fails on every director")
	p.shows("#vips .bad", "not served")

	judge(api.Judgement{State: api.JudgedOutage, Service: api.ServicePartial, Title: "Two owners", Cause: "d1 and d2 accept packets"},
		api.Fault{Code: "two-owners", Severity: api.Outage, Nodes: []string{"d1", "d2"}, Impact: "TWO OWNERS"})
	p.shows("#serving.outage", "Two owners")
	p.await("document.title", "TWO OWNERS – lb")

	var directors []api.NodeStatus
	c.change(func() {
		directors = c.status.Nodes
		c.status.Nodes = []api.NodeStatus{directors[0]}
		c.status.Nodes[0].Practice = true
	})
	judge(api.Judgement{State: api.JudgedOutage, Service: api.ServiceNone, Title: "practice agent; it serves no traffic"},
		api.Fault{Code: "no-ipvs", Severity: api.Outage, Nodes: []string{"d1"}, Impact: "practice agent; it serves no traffic"})
	p.shows("#serving.unknown", "Practice agent; it serves no traffic")
	c.change(func() { c.status.Nodes = directors })

	judge(api.Judgement{State: api.JudgedAttention, Service: api.ServicePartial, Title: "no healthy server in web"})
	p.shows("#serving.failing", "No healthy server in web")
	judge(api.Judgement{State: api.JudgedAttention, Service: api.ServiceFull, Title: "1 fault needs attention"})
	p.shows("#serving.weak", "1 fault needs attention")
	p.shows("#reason", "d1 has been serving")

	c.change(func() {
		ready, none := &api.Serving{Node: "d1", VIPsWait: true}, []string{}
		c.status.VIPCount, c.status.Serving = 1, ready
		c.unserved = map[string]verdict{"a": {api.ClientsUnknown, "another program has 10.9.0.101"}}
		c.status.Groups = []api.GroupSummary{{
			Name: "a", VIPs: []netip.Addr{netip.MustParseAddr("10.9.0.101")}, VIPCount: 1, OneOwner: true, Owner: ready,
			Serving: []string{"d1"}, Reserve: none, Withdrawn: none, Unknown: none,
		}}
	})
	judge(api.Judgement{State: api.JudgedAttention, Service: api.ServiceFull, Title: "another program has 10.9.0.100"},
		api.Fault{Code: "vip-waits", Severity: api.Attention, Address: netip.MustParseAddr("10.9.0.100"), More: 1})
	p.shows("#reason", "d1 is ready to take over groups default, a")
	p.shows("#vips [data-key=a]", "unknown – another program has")
	finish(t, p, link)
}
