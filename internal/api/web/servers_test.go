package web_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// testServers checks the totals and the last checks, and that the banner names their service.
func testServers(t *testing.T, browser *chromium) {
	c := newCluster(3)
	c.caller = `{"caller":"anna","role":"operator","may":["drain-server"]}`
	c.status.Judgement = &api.Judgement{State: api.JudgedAttention, Service: api.ServicePartial, Title: "some clients of udp://10.9.0.3:53 get nothing"}
	d := c.services[2].Destinations
	d[0].Totals = api.ServerTotals{Known: true, Connections: 1200, IncomingBytes: 3_400_000}
	d[0].LastCheck = api.LastCheck{Check: "tcp", Passed: true, AgeMS: 7_200_000, TookMS: 20.2, AtMost: true}
	d[1].LastCheck = api.LastCheck{Check: "page", Reason: "<b>status 503", AgeMS: 3_600_000, TookMS: 1.52}
	d[2].Weight, d[2].Serving = 0, 0
	d[3].State = api.ServerUnchecked
	drained := api.DestinationState{Address: netip.MustParseAddrPort("10.1.2.25:53"), State: api.ServerDrained}
	drained.Reason = "https://tickets.example.org/" + strings.Repeat("x", 170)
	c.services[2].Destinations = append(d, drained)
	c.tableServers = map[ipvs.ServiceKey][]ipvs.Destination{c.services[2].Service: {{Addr: drained.Address, Forward: ipvs.Masq}}}
	link := c.link(t)
	p := browser.open(t, link)
	p.shows("#headline", "Some clients of dns at udp://10.9.0.3:53 get nothing")
	p.click("dns")
	p.await("[...document.querySelectorAll('.check')].map((c) => c.innerText).join('|')",
		"tcp passed within 21\u00a0ms, 2 h ago|page failed in 1.5\u00a0ms, 1 h ago: <b>status 503|unknown|none|none")
	p.shows("[data-key='10.1.2.21:53']", "1.2 k\t3.4 MB\t0 B")
	p.shows("[data-key='10.1.2.22:53']", "–\t–\t–")
	p.await("[...document.querySelectorAll('#services [data-do]')].map((b) => b.getBoundingClientRect().right < innerWidth).join()",
		"true,true,true,true,true")
	p.resize(390, 800)
	p.shows("[data-key='10.1.2.23:53'] .mark.soft", "up, weight 0")
	p.shows("[data-key='10.1.2.23:53']", "Weight 0; 700 active")
	p.shows("#services .more", "up, for 2 days")
	p.shows("#services .more", "1.2 k in total, 3.4 MB in, 0 B out")
	p.await("document.documentElement.scrollWidth", "390")

	c.change(func() {
		c.status.Judgement = &api.Judgement{State: api.JudgedOutage, Service: api.ServiceNone, Title: "Outage", Cause: "in udp://10.9.0.3:53, all fail"}
		c.status.Faults = []api.Fault{{Code: "no-healthy-server", Severity: api.Outage, Remedy: "see: ipvs-ha health udp://10.9.0.3:53"}}
	})
	p.shows("#reason", "in dns at udp://10.9.0.3:53, all fail; see: ipvs-ha health udp://10.9.0.3:53")
	c.change(func() {
		c.status.Judgement = &api.Judgement{State: api.JudgedOutage, Service: api.ServiceNone, Title: "Outage", Cause: "dns (udp://10.9.0.3:53) is full"}
	})
	p.shows("#reason", "dns (udp://10.9.0.3:53) is full")
	finish(t, p, link)
}
