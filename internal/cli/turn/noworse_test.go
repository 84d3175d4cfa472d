package turn

import (
	"context"
	"io"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// A change makes a director worse.
type change func(*api.NodeStatus)

func lacking(f api.Fault) change {
	return func(n *api.NodeStatus) {
		if f.Severity == "" {
			f.Severity = api.Attention
		}
		f.Message = "in the words of " + n.Name
		n.Eligible, n.Obstacles, n.Faults = false, append(n.Obstacles, f.Message), append(n.Faults, f)
	}
}

func failing(name string) change {
	return func(n *api.NodeStatus) {
		n.Track = append(n.Track, api.Tracked{Kind: "process", Name: name, State: api.TrackedFailing})
		lacking(api.Fault{Code: string(fault.Tracked)})(n)
	}
}

func unannounced(address, link string) change {
	return lacking(api.Fault{Code: string(fault.VIPUnannounced), Address: netip.MustParseAddr(address), Interface: link})
}

func cold(n *api.NodeStatus) { n.Eligible, n.Obstacles = false, append(n.Obstacles, "no connections") }

func TestTurnGoesAheadIfTheOthersAreNoWorse(t *testing.T) {
	shared, forwarding := unannounced("10.9.0.100", "vip0"), lacking(api.Fault{Code: string(fault.NoForwarding)})
	marks := func(more int) change { return lacking(api.Fault{Code: string(fault.NoMark), More: more}) }
	link := func(name string) change { return lacking(api.Fault{Code: string(fault.VIPLink), Interface: name}) }
	young := lacking(api.Fault{Code: string(fault.Refused), Severity: api.Note})
	behind := lacking(api.Fault{Code: string(fault.CatchingUp)})
	drained := func(n *api.NodeStatus) { n.Drained, n.Obstacles = true, append(n.Obstacles, "drained") }
	replica := func(n *api.NodeStatus) { n.Primary, n.Obstacles = api.PrimaryNo, append(n.Obstacles, "replica") }
	unknown := func(n *api.NodeStatus) { n.Track[0].State = api.TrackedUnknown }
	started := func(n *api.NodeStatus) { n.Stage = api.StageStarting }
	down := func(n *api.NodeStatus) {
		failing("a")(n)
		n.Track[0].OwnerOnly, n.Track[0].Cause = true, n.Faults[0].Message
	}
	unready := func(code fault.Code) change {
		return func(n *api.NodeStatus) { n.Faults = append(n.Faults, api.Fault{Code: string(code), Unready: true}) }
	}
	unranked := func(n *api.NodeStatus) {
		n.Faults = append(n.Faults, api.Fault{Code: string(fault.Notify), Severity: api.Attention})
	}

	for name, tt := range map[string]struct {
		own, other []change
		waits      bool
	}{
		"a shared need":                 {own: []change{shared}, other: []change{shared}},
		"two shared needs":              {own: []change{shared, forwarding}, other: []change{forwarding, shared}},
		"a shared check":                {own: []change{failing("a")}, other: []change{failing("a")}},
		"another name of the interface": {own: []change{shared}, other: []change{unannounced("10.9.0.100", "dummy0")}},
		"this node lacks more":          {own: []change{shared, marks(1)}, other: []change{marks(0)}},
		"a fault that ranks nobody":     {own: []change{shared}, other: []change{shared, unranked}},
		"a replica":                     {own: []change{shared}, other: []change{shared, replica}},
		"a program that starts nowhere": {own: []change{unready(fault.StartFailed)}, other: []change{down}},

		"only the other lacks it":   {other: []change{shared}, waits: true},
		"another need":              {own: []change{forwarding}, other: []change{shared}, waits: true},
		"another address":           {own: []change{shared}, other: []change{unannounced("10.9.0.101", "vip0")}, waits: true},
		"another link":              {own: []change{link("eth0")}, other: []change{link("eth1")}, waits: true},
		"another check":             {own: []change{failing("a")}, other: []change{failing("b")}, waits: true},
		"this check may pass":       {own: []change{failing("a"), unknown}, other: []change{failing("a")}, waits: true},
		"more objects":              {own: []change{marks(0)}, other: []change{marks(1)}, waits: true},
		"no connections":            {own: []change{shared}, other: []change{shared, cold}, waits: true},
		"no connections, drained":   {own: []change{shared, drained}, other: []change{shared, cold}, waits: true},
		"both without connections":  {own: []change{cold}, other: []change{cold}, waits: true},
		"both without the table":    {own: []change{behind}, other: []change{behind}, waits: true},
		"a fault that may pass":     {own: []change{young}, other: []change{young}, waits: true},
		"it has just started":       {own: []change{shared}, other: []change{shared, started}, waits: true},
		"it may start here":         {other: []change{down}, waits: true},
		"unknown whether it can":    {own: []change{unready(fault.ProgramUnknown)}, other: []change{down}, waits: true},
		"a check for all directors": {own: []change{unready(fault.StartFailed)}, other: []change{failing("a")}, waits: true},
		"a program, and more":       {own: []change{unready(fault.StartFailed)}, other: []change{down, shared}, waits: true},
	} {
		// The third director is like this one.
		for _, names := range [][]string{{"d1", "d2"}, {"d1", "d2", "d3"}} {
			status := api.Status{Leader: "d1", Nodes: newDirectors(names...).nodes}
			for i, changes := range [][]change{tt.own, tt.other, tt.own}[:len(names)] {
				for _, apply := range changes {
					apply(&status.Nodes[i])
				}
			}
			if err := (&Turn{Node: "d1"}).othersAreHealthy(status); (err != nil) != tt.waits {
				t.Errorf("%s, %d directors: %v", name, len(names), err)
			}
		}
	}
}

func TestALackThatTheDirectorsOfAGroupShare(t *testing.T) {
	lack := api.Fault{Code: string(fault.NoForwarding), Severity: api.Attention}
	for _, obstacles := range [][]string{{"lack"}, {"lack", "no connections"}} {
		status := withWeb("d1", api.GroupShare{Obstacles: obstacles[:1]}, api.GroupShare{Obstacles: obstacles})
		status.Nodes[0].Faults, status.Nodes[1].Faults = []api.Fault{lack}, []api.Fault{lack}
		if err := (&Turn{Node: "d1"}).othersAreHealthy(status); (err != nil) != (len(obstacles) > 1) {
			t.Errorf("the standby has %q: %v", obstacles, err)
		}
	}
}

// reserves is a Cluster with an anycast group that no director serves. A drain waits in vain for another, as an agent's does.
type reserves struct{ *directors }

func (r reserves) Status(ctx context.Context) (api.Status, error) {
	s, _ := r.directors.Status(ctx)
	s.Groups = []api.GroupSummary{{Name: "edge"}}
	for _, n := range s.Nodes {
		if n.Group("edge").State == api.GroupReserve {
			s.Groups[0].Reserve = append(s.Groups[0].Reserve, n.Name)
		}
	}
	return s, ctx.Err()
}

func (r reserves) Configure(ctx context.Context, _ string, s api.MemberSettings) (api.MemberConfigured, error) {
	if !*s.Drained {
		return api.MemberConfigured{}, nil
	}
	<-ctx.Done()
	return api.MemberConfigured{Unserved: "no other director serves it"}, nil
}

func TestALackThatKeepsAllInReserve(t *testing.T) {
	for other, waits := range map[string]bool{api.GroupReserve: false, api.GroupWithdrawn: true} {
		synctest.Test(t, func(t *testing.T) {
			d := newDirectors("d1", "d2")
			for i, state := range []string{api.GroupReserve, other} {
				failing("haproxy")(&d.nodes[i])
				d.nodes[i].Groups = []api.GroupStatus{{Name: "edge", State: state}}
			}

			turn := Turn{Client: reserves{d}, Node: "d1", Timeout: time.Second, Hold: noHold}
			if err := turn.Await(t.Context(), time.Minute, io.Discard); (err != nil) != waits {
				t.Errorf("the other is in the state %s: %v", other, err)
			}
			if err := turn.End(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestTurnsBesideAWitness(t *testing.T) {
	shared, disk := unannounced("10.9.0.100", "vip0"), lacking(api.Fault{Code: string(fault.Disk)})

	for name, tt := range map[string]struct {
		turn      string
		d1, d2, w []change
		waits     bool
	}{
		"the directors share a lack": {turn: "w", d1: []change{shared}, d2: []change{shared}},
		"one director has it":        {turn: "w", d2: []change{shared}, waits: true},
		"they share a disk":          {turn: "w", d1: []change{disk}, d2: []change{disk}, waits: true},

		"the witness has a worse disk": {turn: "d1", w: []change{disk}, waits: true},
		"it may be worse":              {turn: "d1", d1: []change{disk}, w: []change{disk}, waits: true},
	} {
		status := api.Status{Leader: "d1", Nodes: append(newDirectors("d1", "d2").nodes, api.NodeStatus{Name: "w", Role: api.RoleWitness})}
		for i, changes := range [][]change{tt.d1, tt.d2, tt.w} {
			for _, apply := range changes {
				apply(&status.Nodes[i])
			}
		}
		if err := (&Turn{Node: tt.turn}).othersAreHealthy(status); (err != nil) != tt.waits {
			t.Errorf("%s: %v", name, err)
		}
	}
}
