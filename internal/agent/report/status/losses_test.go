package status

import (
	"slices"
	"strings"
	"testing"
)

// reinstall gives the unreachable nodes of v empty disks.
func (v view) reinstall(recovery string, names ...string) view {
	v.state.Recovery, v.table.revision = recovery, 12
	for i, m := range v.state.Members {
		v.state.Members[i].Reinstalled = slices.Contains(names, m.Name)
	}
	return v
}

func TestMemberWithoutALeaderIsNoNewNode(t *testing.T) {
	refused := cast("d1", "d2", "d3").lose("d2", "d3").headless()
	refused.state.ClusterID, refused.state.Waiting = "c", "a member refuses this node"
	pair := cast("d1", "d2").lose("d2").headless().reinstall("RECOVER", "d2")
	pair.state.Pair.Peer, pair.state.Pair.PeerName, pair.state.Pair.Alone = "d2", "d2", true
	pair.state.Active, pair.state.ActiveName, pair.nodes[0] = "d1", "d1", cast("d1").nodes[0]

	for name, tc := range map[string]struct {
		view      view
		says, not string
	}{
		"two of three": {
			cast("d1", "d2", "w1").lose("d2", "w1").headless().reinstall("RECOVER", "d2", "w1"),
			"NOBODY SERVES: d2, w1 were reinstalled; d1 still has the table, at revision 12, except for any change that was accepted without it; RECOVER", "start the agent",
		},
		"one of a pair": {pair, "d2: was reinstalled; d1 still has the table, at revision 12; RECOVER", "start the agent"},
		"one of three, while another is off": {
			cast("d1", "d2", "d3").lose("d2", "d3").headless().reinstall("", "d2"), "d2: was reinstalled; it joins again by itself", "--dead",
		},
		"refused": {refused, "d1 is a member that cannot take part in its cluster", "not in a cluster"},
	} {
		if got := told(tc.view, 1); !strings.Contains(got, tc.says) || strings.Contains(got, tc.not) {
			t.Errorf("%s: want %q, and not %q:\n%s", name, tc.says, tc.not, got)
		}
	}
}
