package web_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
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
			}
			n.Groups = append(n.Groups, own)
		}
		c.status.Groups = append(c.status.Groups, g)
	}
}

func testOwners(t *testing.T, browser *chromium) {
	c := newCluster(2)
	c.caller = `{"caller":"anna","role":"operator","may":["drain-director"]}`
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
	p.shows("#owners [data-key=writer] .good", "d2")
	p.shows("#owners [data-key=writer]", "d1: can take over")
	p.shows("#owners [data-key=writer]", "d3: cannot take over: <b>unfit")
	p.shows("#nodes .serving", "owns reader, writer")
	p.await(`String(document.querySelector("#groups").hidden)`, "true")
	labels := `[...document.querySelectorAll("#lanes svg[aria-label='periods of group %s'] text")].map((e) => e.textContent).sort().join()`
	p.await(fmt.Sprintf(labels, "writer"), "d1,d2")
	p.await(fmt.Sprintf(labels, "reader"), "d2")
	p.picture("owners")
	p.click("Drain d2")
	p.shows("dialog[open]", "d2 hands over the groups that it owns (reader, writer)")
	p.click("Cancel")

	c.own("d2", "", api.Fault{Code: "group-withdrawn", Severity: api.Outage, Group: "writer", Object: "group writer", Message: "no owner"})
	p.shows("#serving.outage", "Nobody serves group writer")
	p.shows("#owners [data-key=writer] .bad", "nobody")
	finish(t, p, link)
}
