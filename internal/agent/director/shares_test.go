package director

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// In this table, only the group db is on eth1, and only web has a service.
const twoGroups = `{vips: [10.0.0.1], services: [{service: "tcp://10.0.0.2:80", scheduler: rr}], groups: {
	web: {vips: [10.0.0.2], prefer: [nobody, dev], failback: 30s}, db: {vips: [{address: 10.1.0.3, network: inside}]}}}`

var twoLinks = ingress.NewLayer2(configs.VIP{Interface: "eth0", Networks: map[string]string{"inside": "eth1"}}, nil, nil, nil)

func parseTable(t *testing.T, text string) ipvs.Document {
	t.Helper()
	doc, err := configs.ParseTable([]byte(text), "table")
	if err != nil {
		t.Fatal(err)
	}
	return doc
}

// withTwoGroups returns a director without faults, with web in slot 1 and db in slot 2.
func withTwoGroups(t *testing.T) eligibility {
	table, err := parseTable(t, twoGroups).Table()
	if err != nil {
		t.Fatal(err)
	}
	h := having()
	h.slots = slot.NewMap([slot.Count]string{1: "web", 2: "db"}, map[netip.Addr]slot.ID{netip.MustParseAddr("10.0.0.2"): 1, netip.MustParseAddr("10.1.0.3"): 2}, nil, 0)
	h.layout, h.placed = (*fault.Layout)(nil).For(table), twoLinks.Place(table, nil).In(h.slots, 1)
	return h
}

// unfit names the groups for which h is not eligible, and marks those from which it is barred.
func unfit(h eligibility) string {
	var names []string
	for h.slot = range h.slots.InUse().All() {
		if f := h.fitness(); f.Barred {
			names = append(names, "!"+h.group())
		} else if !eligible(f) {
			names = append(names, h.group())
		}
	}
	return strings.Join(names, " ")
}

func TestAFaultCountsForItsGroups(t *testing.T) {
	tracked := func(code fault.Code, groups ...string) func(*eligibility) {
		return func(h *eligibility) {
			h.tracked = []fault.Fault{{Code: code, Subject: fault.Subject{Groups: ipvs.GroupNamesOf(groups...)}}}
		}
	}
	refused := func(code fault.Code, address string) func(*eligibility) {
		a, _ := netip.ParseAddr(address)
		return func(h *eligibility) { h.vips.Errors = []fault.Fault{{Code: code, Subject: fault.Subject{Address: a}}} }
	}
	for name, c := range map[string]struct {
		change func(*eligibility)
		want   string
	}{
		"a program of all":       {tracked(fault.TrackedProcess), "default web db"},
		"a program of one":       {tracked(fault.TrackedProcess, "web"), "web"},
		"a program of default":   {tracked(fault.TrackedProcess, "default", "db"), "default db"},
		"an unknown name":        {tracked(fault.TrackedProcess, "typo"), ""},
		"a replica":              {tracked(fault.NotPrimary, "db"), "!db"},
		"a replica for all":      {tracked(fault.NotPrimary), "!default !web !db"},
		"an address of a group":  {refused(fault.VIP, "10.1.0.3"), "db"},
		"an address of default":  {refused(fault.VIP, "10.0.0.1"), "default"},
		"the fence":              {refused(fault.VIPFence, ""), "default web db"},
		"the link of a group":    {func(h *eligibility) { h.vips.Down = []string{"eth1"} }, "db"},
		"the link of the others": {func(h *eligibility) { h.vips.Down = []string{"eth0"} }, "default web"},
		"no IPVS":                {func(h *eligibility) { h.kernel.Errors = []fault.Fault{{Code: fault.NoIPVS}} }, "web"},
		"cold":                   {func(h *eligibility) { h.synced = false }, "default web"},
		"drained":                {func(h *eligibility) { h.set.Drained = true }, "default web db"},
	} {
		h := withTwoGroups(t)
		if c.change(&h); unfit(h) != c.want {
			t.Errorf("%s: unfit for %q, want %q", name, unfit(h), c.want)
		}
	}
}

func TestAnotherDirectorsPrimaryCountsForItsGroups(t *testing.T) {
	entry := func(file string, primary bool, groups ...string) configs.Tracked {
		return configs.Tracked{File: file, Primary: primary, Groups: ipvs.GroupNamesOf(groups...)}
	}
	for name, c := range map[string]struct {
		own   []configs.Tracked // the first one fails
		other configs.Tracked
		want  string
	}{
		"forgotten":            {nil, entry("/p", true, "db"), "!db"},
		"without the key":      {[]configs.Tracked{entry("/p", false, "db")}, entry("/p", true, "db"), "!db"},
		"for another group":    {[]configs.Tracked{entry("/p", false, "web")}, entry("/p", true, "db"), "web !db"},
		"narrowed here first":  {[]configs.Tracked{entry("/p", true, "db")}, entry("/p", true), "!default !web !db"},
		"only another primary": {[]configs.Tracked{entry("/x", false, "typo"), entry("/q", true, "web")}, entry("/p", true, "db"), "!db"},
		"a check of its own":   {[]configs.Tracked{entry("/x", false, "typo"), entry("/q", true, "db")}, entry("/p", true, "db"), ""},
	} {
		h := withTwoGroups(t)
		for i, own := range c.own {
			f := fault.Fault{Code: fault.TrackedFile, Subject: fault.Subject{Tracked: track.Object(own).ID(), Groups: own.Groups}}
			if own.Primary {
				f.Code = fault.NotPrimary
			}
			if i == 0 {
				h.tracked = append(h.tracked, f)
			}
		}
		h.follow(configs.Config{Track: c.own}, configs.Config{Node: "d2", Track: []configs.Tracked{c.other}})
		if got := unfit(h); got != c.want {
			t.Errorf("%s: unfit for %q, want %q", name, got, c.want)
		}
	}
}

func TestAReloadMustNotBarTheOwnerOfAGroup(t *testing.T) {
	other := api.NodeStatus{Name: "d2", Track: []api.Tracked{}, Groups: []api.GroupStatus{{Name: "db", OneOwner: true, State: api.GroupServing}}}
	for group, want := range map[string]bool{"db": true, "web": false, "default": false} {
		next := configs.Config{Track: []configs.Tracked{{File: "/p", Primary: true, Groups: ipvs.GroupNamesOf(group)}}}
		if WouldBar(allTracks(&configs.Config{}), next, other) != want {
			t.Errorf("a primary for %s bars the owner of db: %t", group, !want)
		}
	}
}

// A slottedPath confirms a placement when it is told to.
type slottedPath struct {
	ingress.None
	mu      sync.Mutex
	placed  *ingress.Placement
	mark    uint64
	down    []string
	until   [slot.Count]time.Duration
	changed notify.Change
}

func (*slottedPath) TakesVIPs() bool            { return true }
func (p *slottedPath) Changed() <-chan struct{} { return p.changed.Next() }

func (*slottedPath) Place(t ipvs.Table, last *ingress.Placement) *ingress.Placement {
	return twoLinks.Place(t, last)
}

func (p *slottedPath) do(f func()) { p.mu.Lock(); defer p.mu.Unlock(); f() }

func (p *slottedPath) Set(placed *ingress.Placement)         { p.do(func() { p.placed = placed }) }
func (p *slottedPath) Serve(id slot.ID, until time.Duration) { p.do(func() { p.until[id] = until }) }

func (p *slottedPath) Status() (s vip.Status) {
	p.do(func() { s.Mark, s.Down = p.mark, p.down })
	return s
}

func TestAStandbyOwnsAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := &slottedPath{}
		d, node := startStandby(t, memkernel.New(), path, &fakeConnections{})
		time.Sleep(time.Second)
		path.do(func() { path.mark = path.placed.Mark })
		if _, err := node.Replica.Write(t.Context(), api.Write{ID: "b", Replace: new(parseTable(t, twoGroups)), AllowDeletes: new(1), Wait: api.WaitNone}); err != nil {
			t.Fatal(err)
		}
		placed := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return d.AwaitPlaced(ctx, node.Replica.State().Slots().Since())
		}
		if placed() == nil {
			t.Error("the director confirms addresses that its fence lacks")
		}
		path.do(func() { path.mark = path.placed.Mark })
		if err := placed(); err != nil {
			t.Error(err)
		}
		var got []string
		for _, a := range path.placed.Addresses {
			got = append(got, fmt.Sprint(a.Addr(), " ", a.Slot))
		}
		for _, g := range d.LeasedGroups() {
			got = append(got, fmt.Sprint(g.Name, " ", g.Usable, " ", g.Rank, " ", g.Failback))
		}
		if want := "[10.0.0.1 0 10.0.0.2 63 10.1.0.3 63 db false 0 0s web false 1 30s]"; fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", got, want)
		}
		web, until := d.LeasedGroups()[1], boottime.Now()+time.Hour
		web.Holder.Hold(until)
		d.Owner().Hold(until)
		if synctest.Wait(); path.until != [slot.Count]time.Duration{2: until} {
			t.Errorf("a standby with the lease of slot %d serves until %v", web.Slot, path.until)
		}
	})
}

func TestLeasedGroupsFollowTheHostAndTheTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := &slottedPath{}
		d, node := startStandby(t, memkernel.New(), path, &fakeConnections{})
		write := func(id, table string) {
			if _, err := node.Replica.Write(t.Context(), api.Write{ID: id, Replace: new(parseTable(t, table)), AllowDeletes: new(1), Wait: api.WaitNone}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		write("b", twoGroups)
		sound := d.LeasedGroups()
		if again := d.LeasedGroups(); &again[0] != &sound[0] {
			t.Error("nothing has changed, but the list is new")
		}
		path.do(func() { path.down = []string{"eth1"} })
		if got := d.LeasedGroups(); !sound[0].Fitness.Fitter(got[0].Fitness) {
			t.Errorf("without its link, db has %+v, and the earlier result %+v", got[0].Fitness, sound[0].Fitness)
		}
		path.do(func() { path.down = nil })
		write("c", strings.Replace(twoGroups, "30s", "1m", 1))
		if got := d.LeasedGroups(); got[0].Fitness.Class != sound[0].Fitness.Class || got[1].Failback != time.Minute {
			t.Errorf("after the repair and a new failback: %+v", got)
		}
	})
}
