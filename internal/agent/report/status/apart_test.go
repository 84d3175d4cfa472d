package status

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// TestAPrimaryOutOfReachIsNotMissing checks that nobody is told to promote a replica while d2 is the primary.
func TestAPrimaryOutOfReachIsNotMissing(t *testing.T) {
	replica := inShare("b", func(g *api.GroupStatus) {
		g.Eligible, g.Share.Primary, g.Share.Obstacles = false, api.PrimaryNo, []string{"not the primary"}
	})
	restarted := func(n *api.NodeStatus) { n.Groups, n.Eligible = nil, false }
	afar := serve("d1", "d2", "d3").lose("d2").owning("b", "d2")
	afar.state.Groups[0].Afar = true
	for want, v := range map[string]view{
		"d2 may serve group b": afar,
		"NOBODY SERVES group b: on d2, the agent has not caught up": serve("d1", "d2", "d3").owning("b", "").with(restarted, "d2"),
	} {
		var s api.Status
		v.with(replica, "d1", "d3").judge(&s)
		text := s.Headline()
		for _, f := range s.Faults {
			text += "\n" + f.Impact + ": " + f.Reason + "; " + f.Remedy
		}
		if !strings.Contains(text, want) || strings.Contains(text, "promote a node") {
			t.Errorf("got %s\nwant %s", text, want)
		}
	}
}

// TestAnOwnerThatIsHeardServes: a firewall passes the datagrams of a group's lease, but no connection.
func TestAnOwnerThatIsHeardServes(t *testing.T) {
	var s api.Status
	v := serve("d1", "d2", "d3").lose("d2").owning("b", "d2")
	v.state.Groups[0].Heard = true
	if v.judge(&s); strings.Contains(s.Headline(), "NOBODY SERVES") || s.Owner("b") == nil {
		t.Errorf("%s; the owner is %+v", s.Headline(), s.Owner("b"))
	}
}

// TestALostOwnerDoesNotServe: after a power cut, its lease may run on for seconds.
func TestALostOwnerDoesNotServe(t *testing.T) {
	var s api.Status
	serve("d1", "d2", "d3").lose("d2").owning("b", "d2").judge(&s)
	if !strings.Contains(s.Headline(), "NOBODY SERVES group b") || s.Owner("b") != nil {
		t.Errorf("%s; the owner is %+v", s.Headline(), s.Owner("b"))
	}
}
