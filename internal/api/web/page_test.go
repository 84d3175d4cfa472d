package web_test

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestPage opens the page in a browser, backed by a fake agent.
func TestPage(t *testing.T) {
	t.Parallel()
	browser := startChromium(t)
	t.Run("cluster", func(t *testing.T) { testCluster(t, browser) })
	t.Run("changes", func(t *testing.T) { testChanges(t, browser) })
	t.Run("tabs", func(t *testing.T) { testTabs(t, browser) })
	t.Run("running change", func(t *testing.T) { testRunningChange(t, browser) })
	t.Run("outdated question", func(t *testing.T) { testOutdatedQuestion(t, browser) })
	t.Run("limited operator", func(t *testing.T) { testLimitedOperator(t, browser) })
	t.Run("real IPVS", func(t *testing.T) { testRealIPVS(t, browser) })
	t.Run("groups", func(t *testing.T) { testGroups(t, browser) })
	t.Run("owners", func(t *testing.T) { testOwners(t, browser) })
	t.Run("group states", func(t *testing.T) { testGroupStates(t, browser) })
	t.Run("timeline", func(t *testing.T) { testTimeline(t, browser) })
	t.Run("judgement", func(t *testing.T) { testJudgement(t, browser) })
	t.Run("alone", func(t *testing.T) { testAlone(t, browser) })
	t.Run("phone", func(t *testing.T) { testPhone(t, browser) })
	t.Run("faulty services", func(t *testing.T) { testFaultyServices(t, browser) })
	t.Run("sync", func(t *testing.T) { testSync(t, browser) })
	t.Run("servers", func(t *testing.T) { testServers(t, browser) })
	t.Run("VIPs", func(t *testing.T) { testVIPs(t, browser) })
	t.Run("read only", func(t *testing.T) { testReadOnly(t, browser) })
	t.Run("port list", func(t *testing.T) { testPortList(t, browser) })
	t.Run("many services", func(t *testing.T) { testManyServices(t, browser) })
}

// finish checks that the page followed its own policy and contacted no other server.
func finish(t *testing.T, p *tab, link string) {
	t.Helper()
	if got := p.eval("refused.join()"); got != "" {
		t.Errorf("the policy refused %s", got)
	}
	origin, _, _ := strings.Cut(link, "/?")
	if list := p.elsewhere(origin); len(list) > 0 {
		t.Errorf("requests to other servers: %s", list)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.errors) > 0 {
		t.Errorf("errors: %q", p.errors)
	}
}

func testCluster(t *testing.T, browser *chromium) {
	c := newCluster(7)
	c.caller = `{"caller":"anna","role":"operator","may":["drain-server","drain-director","transfer","confirm","rollback"]}`
	link := c.link(t)
	p := browser.open(t, link)
	p.await("document.querySelectorAll('#nodes tbody tr').length", "3")
	p.shows("#headline", "d1 serves")
	p.shows("#reason", "for 3 days")
	p.await("document.querySelectorAll('#services tbody tr').length", "7")
	p.shows("#connection", "live")
	p.shows("#serving.good", "7/7\nservices OK")
	p.shows("#nodes [data-key=d1]", "10.9.0.11")
	p.click("d2")

	for _, step := range []struct {
		path api.SyncPath
		want string
	}{
		{api.SyncPath{Node: "d2", Transport: "multicast", DelayMS: 52}, "by multicast, within 0.2 s"},
		{api.SyncPath{Node: "d2", Transport: "multicast", DelayMS: 530}, "by multicast, within 0.6 s"},
		{api.SyncPath{Node: "d2", Transport: "cluster", Broken: true, Problem: "<b>blocked", Remedy: "open it"}, "do not arrive over the cluster port: <b>blocked; open it"},
	} {
		c.mu.Lock()
		c.status.Nodes = slices.Clone(c.status.Nodes)
		c.status.Nodes[0].SyncPaths = []api.SyncPath{step.path}
		c.mu.Unlock()
		p.shows("#nodes .more", step.want)
	}

	c.lose("d1")
	c.serve("d2", 0, "succeeded d1, whose lease ended")
	p.shows("#serving.weak", "1 fault needs attention")
	p.shows("#reason", "d2 has been serving for")
	p.shows("#reason", "; last move, as logged ")
	p.shows("#reason", " ago: succeeded d1, whose lease ended")
	p.shows("#nodes .unreachable", "d1")
	p.shows("#faults", "start the agent there")
	p.shows("#events tbody tr", "succeeded d1, whose lease ended")

	c.mu.Lock()
	c.status.Serving = &api.Serving{Node: "d2", Alone: true, Cause: "d1 is not heard on any path"}
	c.status.Judgement = &api.Judgement{State: api.JudgedAttention, Service: api.ServiceDegraded}
	c.mu.Unlock()
	p.shows("#headline", "d2 serves alone")
	p.shows("#reason", "d1 is not heard on any path")

	p.click("web")
	p.shows("#services .more", "10.1.0.21:443")
	const state = "[...document.querySelectorAll('#services .more tbody tr')].map((r) => r.cells[1].innerText.split(/[:,]/)[0] + ' ' + getComputedStyle(r.cells[1].firstChild).color).join()"
	p.await(state, "up rgb(11, 122, 69),up rgb(11, 122, 69)")
	c.set(0, 0, api.ServerDown, "connection refused")
	p.await(state, "down rgb(184, 35, 27),up rgb(11, 122, 69)")
	p.shows("#services .warn", "1 of 2 servers down")
	c.set(0, 1, api.ServerDown, "connection refused")
	p.shows("#services .mark.bad", "2\u00a0down")

	c.mu.Lock()
	c.status.Faults = []api.Fault{{Code: "no-healthy-server", Severity: api.Attention, Service: c.services[4].Service, Remedy: "see: ipvs-ha health"}}
	c.mu.Unlock()
	p.shows("#faults", "see tcp://10.9.0.5:443")
	for _, step := range []struct {
		fault api.Fault
		want  string
	}{
		{api.Fault{Object: "several", Service: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.7:443")), More: 2}, "see tcp://10.9.0.7:443, all services with faults"},
		{api.Fault{Object: "one service", Service: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.5:443"))}, "see tcp://10.9.0.5:443"},
	} {
		step.fault.Code, step.fault.Severity = "no-healthy-server", api.Attention
		c.mu.Lock()
		c.status.Faults = []api.Fault{step.fault}
		c.mu.Unlock()
		p.await("document.querySelector('#faults p .soft').innerText.replace(' – ', '')", step.want)
	}
	p.eval("document.querySelector('#faults .soft a').click()")
	p.shows("#services", "10.1.4.21:443")

	c.fail()
	p.shows("#serving.outage", "Nobody serves")
	p.shows("#serving.outage", "modprobe ip_vs")
	p.shows("#nodes", "not serving")
	finish(t, p, link)

	// The checks in finish detect what they should.
	p.eval("document.body.append(Object.assign(new Image(), {src: 'http://127.0.0.2/x.png'}))")
	p.await("refused.join()", "img-src http://127.0.0.2/x.png")
}

func changed(lines ...string) *api.ChangeLines { return &api.ChangeLines{Lines: lines} }

// wrongClock is a script that puts the browser three days ahead of the agent.
const wrongClock = `{ const real = Date.now; Date.now = () => real() + 72 * 3600e3; window.wrongClock = true; }`

func testChanges(t *testing.T, browser *chromium) {
	c := newCluster(7)
	c.history = []api.Revision{
		{Revision: 120, Time: time.Now().Add(-time.Hour), By: "anna", Message: "new shop", Changes: changed("shop: added")},
		{Revision: 128, Time: time.Now(), By: "ben", Changes: changed("web web1: weight 1 -> 5"), Confirm: 24 * 3600},
	}
	p := browser.open(t, c.link(t))
	p.shows("#connection", "live")
	p.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": wrongClock}, nil)
	p.call("Page.reload", nil, nil)
	p.await("window.wrongClock", "true")
	p.click("web")
	p.shows("#services .more", "up, for 2 days")
	p.click("Drain 10.1.0.22:443")
	p.shows("dialog[open]", "Its open connections (280) continue")
	p.shows("dialog[open]", "Warning: the last is 10.1.0.22:443 in tcp://10.9.0.1:443")
	p.eval("document.querySelector('#q-message input').value = 'new disk'")
	p.click("Drain")
	p.shows("#result", "10.1.0.22:443 is drained")
	p.shows("#services", "Persistent clients that may return: 4. A deadline moves them.")
	p.click("Deadline for 10.1.0.22:443")
	p.eval("document.querySelector('#q-deadline select').value = '1h'")
	p.click("Set deadline")
	p.shows("#result", "Its remaining connections end in 1 h.")
	p.shows("#services", "Its connections end in 1 h.")
	p.picture("deadline")
	p.click("Undrain 10.1.0.22:443")
	p.click("Undrain")
	p.shows("#result", "not drained any more")
	p.await("document.activeElement.ariaLabel", "Drain 10.1.0.22:443")

	p.click("Move to d2 (group default)")
	p.shows("dialog[open]", "d2 takes over from d1 now. Open connections to services continue")
	p.click("Cancel")
	p.await("document.querySelector('dialog').open", "false")
	p.click("Move to d2 (group default)")
	p.eval("document.querySelector('#q-cancel').click(); document.querySelector('[data-do=transfer]').click()") // before the event "close"
	p.eval("requestAnimationFrame(() => setTimeout(() => { window.drawn = true }))")
	p.await("window.drawn", "true")
	p.click("Move")
	p.shows("#result", "d2 took over the VIPs")
	p.shows("#headline", "d2 serves")

	p.shows("#history", "taken back in 24 h")
	p.click("Confirm revision 128")
	p.click("Confirm")
	p.shows("#result", "Revision 128 is confirmed")

	p.click("Restore revision 120")
	p.shows("dialog[open]", "VIP 10.9.0.1 removed")
	p.shows("#q-difference", "undoes revision 128: web web1: weight 1 -> 5") // the plan has no changes
	p.click("Restore")
	p.shows("dialog[open] [role=alert]", "the cluster has no leader") // the question stays
	p.click("Restore")
	p.shows("#result", "Revision 129 has the table of revision 120")

	c.mu.Lock()
	defer c.mu.Unlock()
	const drain = `drain 10.1.0.22:443 in tcp://10.9.0.1:443 "new disk"`
	want := []string{drain, drain, "deadline 1h", "undrain 10.1.0.22:443 in tcp://10.9.0.1:443", "transfer d2", "confirm 128"}
	if diff := cmp.Diff(want, c.asked); diff != "" {
		t.Errorf("the agent was asked (-want +got)\n%s", diff)
	}
	if len(c.writes) != 2 || c.writes[0].ID == "" || c.writes[0].ID != c.writes[1].ID || *c.writes[0].IfRevision != 128 {
		t.Errorf("the second attempt is not the same write as the first: %+v", c.writes)
	}
}

func testVIPs(t *testing.T, browser *chromium) {
	c := newCluster(0)
	c.caller = `{"caller":"anna","role":"read","may":[]}`
	c.status.VIPCount = 2
	c.status.VIPs = []api.VIPState{{Address: netip.MustParsePrefix("10.9.0.100/32"), Holders: []string{"d1"}}, {Address: netip.MustParsePrefix("2001:db8::/32"), Holders: []string{}}}
	c.status.Nodes[0].Track = []api.Tracked{{Kind: "process", Name: "<b>haproxy", State: api.TrackedPassing}}
	c.status.Nodes[1].Track = []api.Tracked{{Kind: "process", Name: "<b>haproxy", State: api.TrackedFailing, Cause: "it does not run"}}
	link := c.link(t)
	p := browser.open(t, link)
	p.shows("#vips", "10.9.0.100")
	p.shows("#vips .owner", "d1")
	p.await("/group|default/i.test(document.body.innerText)", "false")
	p.shows("#vips", "2001:db8::/32 nobody")
	p.shows("#tracked", "process <b>haproxy")
	p.shows("#tracked", "d1 passes\nd2 it does not run\nd3 unknown")
	c.mu.Lock()
	c.status.Nodes = slices.Clone(c.status.Nodes)
	c.status.Nodes[1].Track = []api.Tracked{{Kind: "process", Name: "<b>haproxy", State: api.TrackedFailing, Cause: "no process <b>haproxy runs"}}
	c.mu.Unlock()
	p.shows("#tracked", "d2 no process <b>haproxy runs")
	p.await("document.querySelector('#all-services').hidden", "true")
	finish(t, p, link)
}

func testReadOnly(t *testing.T, browser *chromium) {
	c := newCluster(7)
	c.caller = `{"caller":"anna","role":"read","may":[]}`
	c.history = []api.Revision{{Revision: 120}, {Revision: 128, Time: time.Now(), Confirm: 300}}
	link := c.link(t)
	p := browser.open(t, link)
	p.shows("#caller", "anna, read only")
	p.click("web")
	p.shows("#services .more", "10.1.0.21:443")
	p.shows("#history", "120")
	const changes = "document.querySelectorAll('[data-do]').length"
	p.await(changes, "0")
	finish(t, p, link)
}

func testPortList(t *testing.T, browser *chromium) {
	const key = "tcp+udp://10.9.0.1:53,80,443,853,993,995,5060-5061,8080,8443,9000,9090,10000-20000"
	c := newCluster(2)
	c.caller = `{"caller":"anna","role":"read","may":[]}`
	c.services[0].Service, _ = ipvs.ParseServiceKey(key)
	c.status.Faults = []api.Fault{{Code: "refused", Severity: api.Attention, Nodes: []string{"d2"}, Message: key + ": no scheduler"}}
	link := c.link(t)
	p := browser.open(t, link)
	p.resize(390, 800)
	p.await("document.querySelector('a.address')?.textContent", key)
	p.eval("document.querySelector('a.address').click()")
	p.shows("#services .more", "servers see the service's address")
	p.await("document.documentElement.scrollWidth", "390")
	finish(t, p, link)
}

func testManyServices(t *testing.T, browser *chromium) {
	c := newCluster(20000)
	c.set(19999, 0, api.ServerDown, "connection refused")
	p := browser.open(t, c.link(t))
	p.await("document.querySelectorAll('#services [data-open]').length", "200")
	p.shows("#services tbody tr", "1 of 2 servers down") // the worst first
	p.await("document.querySelector('#count').value.replace(/[^0-9a-z ]/g, '')", "200 of 20000 services 1 faulty")
	p.eval("document.forms.filter.match.value = '10.9.79.250'; document.forms.filter.dispatchEvent(new Event('input'))")
	p.await("document.querySelectorAll('#services [data-open]').length", "1")
	p.await("document.querySelector('#totals').innerText.replace(/[^0-9/]+/g, '').endsWith('20000/20000')", "true") // its other server works
	c.set(19999, 1, api.ServerDown, "connection refused")
	p.await("document.querySelector('#totals').innerText.replace(/[^0-9/]+/g, '').endsWith('19999/20000')", "true")
	p.eval("location.hash = 'service=tcp://10.9.0.4:25'")
	p.shows("#services .more", "10.1.3.21:25")
}

// TestScreenshots draws the page in both colour schemes and on a phone.
func TestScreenshots(t *testing.T) {
	browser := startChromium(t)
	c := newCluster(7)
	c.history = []api.Revision{
		{Revision: 112, Time: time.Now().Add(-30 * time.Hour), By: "anna", Message: "more servers for the shop", Changes: changed("shop 10.1.4.23:443: added")},
		{Revision: 120, Time: time.Now().Add(-time.Hour), By: "anna", Message: "new service for phones", Changes: changed("voice: added")},
		{Revision: 128, Time: time.Now().Add(-time.Minute), By: "ben", Changes: changed("web web1: weight 1 -> 5"), Confirm: 300},
	}
	c.set(4, 0, api.ServerDown, "connection refused")
	c.set(4, 2, api.ServerDown, "timeout after 1s")
	c.set(0, 1, api.ServerDrained, "")
	c.lose("d1")
	c.serve("d2", 4*time.Minute, "succeeded d1, whose lease ended")
	shots := []struct {
		name, scheme string
		width        int
		tab          *tab
	}{{"light", "light", 1060, nil}, {"dark", "dark", 1200, nil}, {"phone", "light", 390, nil}}
	for i, s := range shots {
		p := browser.open(t, c.link(t))
		p.call("Emulation.setEmulatedMedia", map[string]any{"features": []any{map[string]string{"name": "prefers-color-scheme", "value": s.scheme}}}, nil)
		p.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": s.width, "height": 900, "deviceScaleFactor": 1, "mobile": s.width < 500}, nil)
		p.shows("#services .more", "10.1.4.21:443")
		shots[i].tab = p
	}
	points := "1"
	if os.Getenv("IPVS_HA_SCREENSHOTS") != "" { // whoever looks at the pictures wants a longer curve
		points = "25"
	}
	shots[0].tab.await("document.querySelector('svg path')?.getAttribute('d').split('L').length > "+points, "true")
	for _, s := range shots {
		s.tab.picture(s.name)
	}
	shots[0].tab.click("Drain 10.1.4.22:443")
	shots[0].tab.picture("question")
	c.fail()
	shots[1].tab.shows("#serving.outage", "Nobody serves")
	shots[1].tab.picture("outage")
}
