package web_test

import (
	"fmt"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// change calls edit while nobody reads c. It must replace slices of the status, not change them.
func (c *cluster) change(edit func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	edit()
}

// testAlone checks that the page says once that half of a pair serves alone, and offers nothing that would be refused.
func testAlone(t *testing.T, browser *chromium) {
	c := newCluster(0)
	c.status.Nodes, c.history = c.status.Nodes[:2], []api.Revision{{Revision: 120}, {Revision: 128}}
	p := browser.open(t, c.link(t))
	const buttons = "[...document.querySelectorAll('[data-do]')].map((b) => b.innerText).join()"
	p.await(buttons, "Move to d2,Drain,Drain,Undo,Restore")
	c.lose("d2")
	c.change(func() {
		c.status.Leader, c.status.Serving = "", &api.Serving{Node: "d1", Alone: true, Cause: "d2 is not heard", Changes: "changes are refused"}
		c.status.Judgement = &api.Judgement{State: api.JudgedAttention, Service: api.ServiceDegraded}
		c.status.Faults = []api.Fault{
			{Code: "serves-alone", Severity: api.Attention, Message: "d1 serves alone", Remedy: "start d2"},
			{Code: "unreachable", Severity: api.Attention, Nodes: []string{"d2"}, Message: "runs, but d1 rejects it"},
		}
	})
	p.shows("#reason", "d2 is not heard; changes are refused – start d2")
	p.shows("#nodes [data-key=d2]", "runs, but d1 rejects it")
	p.await("document.querySelector('#faults').hidden", "true")
	p.await(buttons, "")

	c.change(func() { // d2 has stopped cleanly
		c.status.Leader, c.status.Nodes[0].Pair = "d1", &api.PairStatus{Peer: "d2", ChangesAlone: true, Paths: []api.BeaconPath{}}
		c.status.Serving = &api.Serving{Node: "d1", Alone: true, Cause: "d2 has stopped", Changes: "changes are accepted"}
	})
	p.shows("#reason", "d2 has stopped; changes are accepted – start d2")
	p.await(buttons+".includes('Undo')", "true")

	c.change(func() { // worse news takes the banner
		c.status.Judgement = &api.Judgement{State: api.JudgedAttention, Service: api.ServicePartial, Title: "no server in web"}
	})
	p.shows("#faults", "d1 serves alone – start d2")
}

func testPhone(t *testing.T, browser *chromium) {
	c := newCluster(2)
	c.status.Nodes[2].Name, c.status.Nodes[2].Drained = "director-3.example.org", true
	c.events[0].TotalMS = 0 // which JSON leaves out
	p := browser.open(t, c.link(t))
	p.resize(390, 800)
	p.shows("#events", "0 ms: elected")
	p.click("d1")
	p.shows("#nodes .more", "10.9.0.11")
	p.await("document.documentElement.scrollWidth", "390")
	p.click("Move to d2 (group default)")
	p.shows("dialog[open]", "d2 takes over")
}

func testFaultyServices(t *testing.T, browser *chromium) {
	c := newCluster(3)
	c.set(0, 0, api.ServerDown, "refused")
	c.set(0, 1, api.ServerDown, "refused")
	c.set(2, 0, api.ServerDown, "timeout")
	c.status.Faults = []api.Fault{
		{Code: "no-healthy-server", Severity: api.Attention, Service: c.services[0].Service},
		{Code: "servers-down", Severity: api.Note, Message: "10.1.2.21:53 is down"},
	}
	p := browser.open(t, c.link(t))
	const open = "[...document.querySelectorAll('#services [aria-expanded=true]')].map((a) => a.innerText).sort().join()"
	p.await(open, "dns,web")
	p.shows("#services", "down: timeout")
	p.await("[...document.querySelectorAll('#faults .note a')].map((a) => a.innerText).join()", "dns")

	p.shows("#totals", "2/3\nservices OK") // dns has other servers

	search := func(text string) {
		p.eval(fmt.Sprintf("document.forms.filter.match.value = %q; document.forms.filter.dispatchEvent(new Event('input'))", text))
	}
	search("10.1.2.21")
	p.await(texts("#services [data-open]"), "dns")
	search("")
	p.shows("#count", "3 services")

	p.eval("document.querySelector('#services [data-open]').click()") // web stays folded
	c.set(2, 0, api.ServerUp, "")
	p.await(open, "")
	p.click("Show all servers")
	p.await("document.querySelectorAll('#services .more tbody tr').length", "9")
	p.click("Hide servers")
	p.await(open, "")
}
