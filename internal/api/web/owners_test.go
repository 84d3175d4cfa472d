package web_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// own gives the groups reader and writer these owners; "" is none. d3 is not eligible for either.
func (c *cluster) own(reader, writer string, faults ...api.Fault) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.Nodes, c.status.Groups, c.status.Faults = slices.Clone(c.status.Nodes), nil, faults
	for i := range c.status.Nodes {
		c.status.Nodes[i].Groups = nil
	}
	for i, owner := range []string{reader, writer} {
		g := api.GroupSummary{
			Name: []string{"reader", "writer"}[i], OneOwner: true, VIPs: []netip.Addr{netip.AddrFrom4([4]byte{10, 9, 0, byte(101 + i)})}, VIPCount: 1,
			Serving: []string{}, Reserve: []string{}, Withdrawn: []string{}, Unknown: []string{},
		}
		for j := range c.status.Nodes {
			n := &c.status.Nodes[j]
			own := api.GroupStatus{Name: g.Name, State: api.GroupWithdrawn, OneOwner: true, Eligible: n.Name != "d3", Share: &api.GroupShare{}}
			if !own.Eligible {
				own.Share.Obstacles = []string{"<b>unfit"}
			}
			if n.Name == owner {
				own.State, g.Serving, g.Owner = api.GroupServing, []string{owner}, &api.Serving{Node: owner, Cause: "it came first"}
			} else {
				g.Withdrawn = append(g.Withdrawn, n.Name)
				if own.Eligible {
					g.Standby = append(g.Standby, n.Name)
				}
			}
			n.Groups = append(n.Groups, own)
		}
		c.status.Groups = append(c.status.Groups, g)
	}
}

func testOwners(t *testing.T, browser *chromium) {
	c := newCluster(2)
	c.caller = `{"caller":"anna","role":"operator","may":["drain-director","transfer"]}`
	for _, e := range []struct {
		hours             time.Duration
		node, kind, group string
	}{{70, "d2", "serving", "reader"}, {70, "d1", "serving", "writer"}, {30, "d1", "withdrawn", "writer"}, {28, "d2", "serving", "writer"}} {
		at := time.Now().Add(-e.hours * time.Hour).UTC()
		c.events = append(c.events, api.Event{
			ID: fmt.Sprintf("%s-%d", e.node, at.UnixMicro()), Time: at, Node: e.node, Kind: e.kind, Groups: []string{e.group}, OneOwner: true, Cause: "group " + e.group + ": a test",
		})
	}
	c.own("d2", "d2")
	link := c.link(t)
	p := browser.open(t, link)
	p.shows("#headline", "d1 serves group default; d2 serves groups reader, writer")
	p.await(texts("#vips tbody :is(th, .owner, button)"), "default,d1,Move to d2,Move to d3,reader,d2,Move to d1,writer,d2,Move to d1")
	p.shows("#vips [data-key=writer]", "10.9.0.102")
	p.await(texts("#nodes .state .mark"), "owner,owner,standby")
	p.shows("#nodes [data-key=d1]", "serves group default; can take over groups reader, writer")
	p.shows("#nodes [data-key=d3]", "cannot take over groups reader, writer: <b>unfit")
	labels := `[...document.querySelectorAll("#lanes svg[aria-label='periods of group %s'] .director text")].map((e) => e.textContent).sort().join()`
	p.await(fmt.Sprintf(labels, "writer"), "d1,d2")
	p.await(fmt.Sprintf(labels, "reader"), "d2")
	p.picture("owners")
	p.click("Drain d2")
	p.shows("dialog[open]", "Another director takes over groups reader, writer")
	p.click("Cancel")
	p.click("Move to d1 (group writer)")
	p.shows("dialog[open]", "d1 takes over from d2")
	p.click("Move")
	p.shows("#result", "d1 took over group writer")
	p.shows("#result time", ":")
	c.change(func() {
		if want := []string{"transfer writer to d1"}; !slices.Equal(c.asked, want) {
			t.Errorf("the agent was asked %q, want %q", c.asked, want)
		}
		c.status.Groups = slices.Clone(c.status.Groups)
		c.status.Groups[0].Name, c.status.Groups[1].Name = "..", strings.Repeat("long", 15)
	})
	p.await(texts("#vips [data-key='..'] :is(th, button)"), "..") // a button would move default
	p.resize(390, 800)
	p.await("document.documentElement.scrollWidth", "390")

	c.own("d2", "", api.Fault{Code: "group-withdrawn", Severity: api.Outage, Group: "writer", Object: "group writer", Message: "no owner"})
	c.judge(api.Judgement{State: api.JudgedOutage, Service: api.ServicePartial, Title: "Nobody serves group writer"}, map[string]verdict{"writer": {clients: api.ClientsNotServed}})
	p.shows("#serving.outage", "Nobody serves group writer")
	p.shows("#vips [data-key=writer] .owner", "nobody")
	finish(t, p, link)
}

// texts returns an expression for the texts of all elements that selector finds.
func texts(selector string) string {
	return fmt.Sprintf("[...document.querySelectorAll(%q)].map((e) => e.textContent).join()", selector)
}

// testGroupStates checks that only the groups whose clients are served are green.
func testGroupStates(t *testing.T, browser *chromium) {
	c := newCluster(1)
	dead := func(group string) api.Fault {
		return api.Fault{Code: "tracked", Severity: api.Outage, Nodes: []string{"d1", "d2"}, Group: group, Message: "no process <b>haproxy runs"}
	}
	down := verdict{api.ClientsNotServed, "no process <b>haproxy runs"}
	outage := api.Judgement{State: api.JudgedOutage, Service: api.ServicePartial, Title: "Outage"}
	green := texts("#vips tr:has(.good) th")

	c.own("d1", "d2", dead("reader"))
	c.judge(outage, map[string]verdict{"reader": down})
	p := browser.open(t, c.link(t))
	p.await(green, "default,writer")
	p.shows("#vips [data-key=reader]", "not served – no process <b>haproxy runs")
	c.judge(outage, map[string]verdict{"writer": {clients: api.ClientsPartly}})
	p.shows("#vips [data-key=writer] .warn", "partly served")

	c.own("d1", "d2", dead(""), dead("reader"))
	c.judge(outage, map[string]verdict{api.DefaultGroup: down, "reader": down})
	p.await(green, "writer")
	p.shows("#headline", "Outage in groups default, reader")
	p.await("document.querySelector('#faults').hidden", "true")
	outage.Service = api.ServiceNone
	c.judge(outage, map[string]verdict{api.DefaultGroup: down, "reader": down})
	p.shows("#headline", "Nobody serves groups default, reader")

	// A doubt about one group keeps the banner from being green, although no fault needs attention.
	ok := api.Judgement{State: api.JudgedOK, Service: api.ServiceFull}
	c.own("d1", "d2")
	c.judge(ok, nil)
	p.await(green, "default,reader,writer")
	p.shows("#serving.good", "d1 serves")
	c.judge(ok, map[string]verdict{api.DefaultGroup: {clients: api.ClientsUnknown}})
	p.await(green, "reader,writer")
	p.shows("#vips [data-key=default] .warn", "unknown")
	p.shows("#serving.weak", "d1 serves")
}
